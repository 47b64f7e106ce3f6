import { FIRST_CLUSTER_VERSION } from "../../raft/cluster-version.ts";
import type { NodeId } from "../../raft/types.ts";
import { badMessage, MessageFields, parseObject } from "../../replica/codec/fields.ts";
import { encodeEntry, encodePayload } from "../../replica/codec/wire-entry.ts";
import type { NodeMessage } from "../../replica/messages.ts";
import type { LogEntry } from "../../storage/entry.ts";
import { verifyText, withChecksum } from "./checksum.ts";
import type {
  ExchangeRequest,
  ExchangeResponse,
  Introduction,
  RequestHead,
  ResponseHead,
} from "./exchange.ts";
import type { Form } from "./form.ts";
import { marker, object, objects, optional, readForm, required } from "./form.ts";
import { decodeMessage } from "./message-forms.ts";

/** Exchanges as JSON, with the paper's field names; unknown fields and unknown messages are ignored. */

/**
 * The default for an RPC without a `version` field. That field holds the cluster version of the sender's log
 * (cluster-version.ts).
 */
export const protocolVersion = FIRST_CLUSTER_VERSION;

/** The length limit, in characters, of a leader's diagnostics, which /health and /status quote. */
const MAX_NOTE_LENGTH = 2000;

export function encodeExchange(exchange: ExchangeRequest | ExchangeResponse): string {
  const { messages, ...introduction } = exchange;
  const head = JSON.stringify(introduction);
  return withChecksum(`${head.slice(1, -1)},"messages":[${messages.map(encodeMessage).join(",")}]}`);
}

export function encodeMessage(message: NodeMessage): string {
  const { from: _from, to: _to, ...rest } = message;
  if (rest.type === "Forward") {
    const commands = rest.commands.map(({ schema, bytes, ...command }) => ({
      ...command,
      ...encodePayload({ schema, bytes }),
    }));
    return JSON.stringify({ ...rest, commands });
  }
  if (rest.type === "SnapshotPart") return JSON.stringify({ ...rest, bytes: rest.bytes.toBase64() });
  if (rest.type !== "AppendEntries") return JSON.stringify(rest);
  const { entries, ...header } = rest;
  const head = JSON.stringify(header);
  return `${head.slice(0, -1)},"entries":[${(entries as readonly LogEntry[]).map(encodeEntry).join(",")}]}`;
}

// The forms of an RPC's header. exchange.ts says what each field means.

const POSITION: Form = [required("index", "count"), required("term", "count")];
const KNOWN_STORE: Form = [required("storeId", "name"), required("run", "name"), ...POSITION];
const JOIN_OPTIONS: Form = [optional("replaces", "name"), marker("stays"), optional("cluster", "name")];
const STORED_LEADER: Form = [required("id", "name"), required("address", "name")];

const RPC_PART: Form = [
  required("call", "name"),
  required("offset", "count"),
  required("total", "count"),
  required("data", "text"),
];

const SIGHTING: Form = [
  required("id", "name"),
  required("storeId", "name"),
  required("address", "text"),
  optional("run", "name"),
];

const INTRODUCTION: Form = [
  // The sender's identity.
  required("clusterId", readClusterId),
  required("id", "name"),
  required("storeId", "name"),
  optional("run", "name"),
  optional("generation", "count"),

  // Versions.
  optional("version", "count", protocolVersion),
  optional("level", "count"),
  optional("extraLevel", "count"),
  optional("release", "name"),
  optional("stateMachineVersion", "count"),

  // Addresses of the sender and of its leader.
  optional("address", "name"),
  optional("otherAddresses", "names"),
  optional("leaderAt", "name"),
  optional("storedLeader", object(STORED_LEADER)),

  // Forming or joining a cluster.
  optional("size", "count"),
  optional("joins", object(JOIN_OPTIONS)),
  marker("noPlace"),

  // Storage: free space and rollback detection.
  marker("diskFull"),
  optional("held", object(POSITION)),
  optional("known", objects("known store", KNOWN_STORE)),
  optional("problem", "name"),
];

const REQUEST_HEAD: Form = [
  ...INTRODUCTION,

  // The intended receiver.
  optional("to", "name", ""),
  optional("toStoreId", "text"),

  // Questions to the receiver.
  optional("asksFor", "name"),
  marker("surveys"),

  // Transport.
  optional("depth", "count"),
  optional("part", object(RPC_PART)),

  // A leader's diagnostics.
  optional("writeProblem", readNote),
  optional("callProblem", readNote),
];

const RESPONSE_HEAD: Form = [
  ...INTRODUCTION,
  marker("denied"),
  optional("cannotCall", "name"),
  optional("sightings", objects("sighting", SIGHTING)),
];

function readClusterId(fields: MessageFields, name: string): string | null {
  if (fields.has(name)) return fields.nameOrNull(name);
  throw badMessage(
    `field "${name}" is missing: send the cluster ID, or null if the sender has no cluster yet`,
  );
}

function readNote(fields: MessageFields, name: string): string {
  return fields.text(name).slice(0, MAX_NOTE_LENGTH);
}

export function decodeRequestHead(fields: MessageFields): RequestHead {
  return readForm(REQUEST_HEAD, fields);
}

export function decodeResponseHead(fields: MessageFields): ResponseHead {
  return readForm(RESPONSE_HEAD, fields);
}

/**
 * Decodes a JSON request. The messages in it name no sender or receiver on the wire, so each gets the sender from the
 * request's header, and `self` as its receiver.
 */
export function decodeRequest(text: string, self: NodeId): ExchangeRequest {
  return decodeExchange(text, decodeRequestHead, self) as ExchangeRequest;
}

export function decodeResponse(text: string, self: NodeId): ExchangeResponse {
  return decodeExchange(text, decodeResponseHead, self);
}

function decodeExchange(
  text: string,
  decodeHead: (fields: MessageFields) => Introduction,
  to: NodeId,
): ExchangeResponse {
  verifyText(text);
  const fields = parseObject(text);
  // The messages are added to the header in place, because a copy of the header would slow down every RPC.
  const exchange = decodeHead(fields) as Introduction & { messages: NodeMessage[] };
  exchange.messages = [];
  const values = fields.list("messages");
  for (let at = 0; at < values.length; at++) {
    const message = decodeMessage(MessageFields.of(values[at], `message ${at}`), exchange.id, to);
    if (message !== null) exchange.messages.push(message);
  }
  return exchange;
}
