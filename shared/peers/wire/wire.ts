import { FIRST_CLUSTER_VERSION } from "../../raft/cluster-version.ts";
import type { LogIndex, NodeId, Term } from "../../raft/types.ts";
import { badMessage, MessageFields, parseObject } from "../../replica/codec/fields.ts";
import { encodeEntry, encodePayload } from "../../replica/codec/wire-entry.ts";
import type { NodeMessage } from "../../replica/messages.ts";
import type { LogEntry } from "../../storage/entry.ts";
import type { KnownStore } from "../../storage/peer-records.ts";
import { verifyText, withChecksum } from "./checksum.ts";
import type {
  ExchangeRequest,
  ExchangeResponse,
  Introduction,
  JoinOptions,
  RequestHead,
  ResponseHead,
  RpcPart,
  Sighting,
} from "./exchange.ts";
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

export function decodeRequestHead(fields: MessageFields): RequestHead {
  return {
    ...decodeIntroduction(fields),
    to: fields.has("to") ? fields.name("to") : "",
    ...(fields.has("toStoreId") && { toStoreId: fields.text("toStoreId") }),
    ...(fields.has("asksFor") && { asksFor: fields.name("asksFor") }),
    ...(fields.booleanOr("surveys", false) && { surveys: true }),
    ...(fields.has("depth") && { depth: fields.count("depth") }),
    ...(fields.has("part") && { part: decodePart(fields.object("part")) }),
    ...(fields.has("writeProblem") && {
      writeProblem: fields.text("writeProblem").slice(0, MAX_NOTE_LENGTH),
    }),
    ...(fields.has("callProblem") && { callProblem: fields.text("callProblem").slice(0, MAX_NOTE_LENGTH) }),
  };
}

function decodePart(fields: MessageFields): RpcPart {
  return {
    call: fields.name("call"),
    offset: fields.count("offset"),
    total: fields.count("total"),
    data: fields.text("data"),
  };
}

export function decodeResponseHead(fields: MessageFields): ResponseHead {
  return {
    ...decodeIntroduction(fields),
    ...(fields.booleanOr("denied", false) && { denied: true }),
    ...(fields.has("cannotCall") && { cannotCall: fields.name("cannotCall") }),
    ...(fields.has("sightings") && { sightings: fields.list("sightings").map(decodeSighting) }),
  };
}

function decodeSighting(value: unknown, position: number): Sighting {
  const fields = MessageFields.of(value, `sighting ${position}`);
  return {
    id: fields.name("id"),
    storeId: fields.name("storeId"),
    address: fields.text("address"),
    ...(fields.has("run") && { run: fields.name("run") }),
  };
}

function decodeIntroduction(fields: MessageFields): Introduction {
  if (!fields.has("clusterId")) {
    throw badMessage(
      'field "clusterId" is missing: send the cluster ID, or null if the sender has no cluster yet',
    );
  }
  return {
    version: fields.countOr("version", protocolVersion),
    ...(fields.has("level") && { level: fields.count("level") }),
    ...(fields.has("extraLevel") && { extraLevel: fields.count("extraLevel") }),
    ...(fields.has("release") && { release: fields.name("release") }),
    ...(fields.has("stateMachineVersion") && { stateMachineVersion: fields.count("stateMachineVersion") }),
    clusterId: fields.nameOrNull("clusterId"),
    id: fields.name("id"),
    storeId: fields.name("storeId"),
    ...(fields.has("size") && { size: fields.count("size") }),
    ...(fields.has("run") && { run: fields.name("run") }),
    ...(fields.has("address") && { address: fields.name("address") }),
    ...(fields.has("otherAddresses") && { otherAddresses: fields.list("otherAddresses").map(decodeAddress) }),
    ...(fields.has("generation") && { generation: fields.count("generation") }),
    ...(fields.booleanOr("diskFull", false) && { diskFull: true }),
    ...(fields.has("joins") && { joins: decodeJoinOptions(fields.object("joins")) }),
    ...(fields.has("leaderAt") && { leaderAt: fields.name("leaderAt") }),
    ...(fields.has("storedLeader") && {
      storedLeader: {
        id: fields.object("storedLeader").name("id"),
        address: fields.object("storedLeader").name("address"),
      },
    }),
    ...(fields.booleanOr("noPlace", false) && { noPlace: true }),
    ...(fields.has("held") && { held: decodePosition(fields.object("held")) }),
    ...(fields.has("known") && { known: fields.list("known").map(decodeKnownStore) }),
    ...(fields.has("problem") && { problem: fields.name("problem") }),
  };
}

function decodeAddress(address: unknown): string {
  return MessageFields.of({ address }, "otherAddresses").name("address");
}

function decodeJoinOptions(fields: MessageFields): JoinOptions {
  return {
    ...(fields.has("replaces") && { replaces: fields.name("replaces") }),
    ...(fields.booleanOr("stays", false) && { stays: true }),
    ...(fields.has("cluster") && { cluster: fields.name("cluster") }),
  };
}

function decodePosition(fields: MessageFields): { readonly index: LogIndex; readonly term: Term } {
  return { index: fields.count("index"), term: fields.count("term") };
}

function decodeKnownStore(value: unknown, position: number): KnownStore {
  const fields = MessageFields.of(value, `known store ${position}`);
  return { storeId: fields.name("storeId"), run: fields.name("run"), ...decodePosition(fields) };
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

function decodeExchange(text: string, decodeHead: typeof decodeIntroduction, to: NodeId): ExchangeResponse {
  verifyText(text);
  const fields = parseObject(text);
  const head = decodeHead(fields);
  const messages = fields
    .list("messages")
    .flatMap(
      (value, position) => decodeMessage(MessageFields.of(value, `message ${position}`), head.id, to) ?? [],
    );
  return { ...head, messages };
}
