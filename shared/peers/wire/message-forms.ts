import type { AppendEntries, Entry, LogIndex, NodeId, RoleName, Term } from "../../raft/types.ts";
import { badMessage, MessageFields } from "../../replica/codec/fields.ts";
import type { PackedReader, PackedWriter } from "../../replica/codec/packed.ts";
import {
  decodeEntries,
  decodePayload,
  packEntries,
  readFingerprint,
  unpackEntries,
} from "../../replica/codec/wire-entry.ts";
import { MAX_HEARTBEAT_MS } from "../../replica/defaults.ts";
import type {
  Fingerprint,
  ForwardedCommand,
  ForwardResult,
  MemberStatus,
  NodeMessage,
} from "../../replica/messages.ts";
import type { LogEntry } from "../../storage/entry.ts";
import { fromBase64 } from "../../util/base64.ts";
import type { Field, Form } from "./form.ts";
import { optional, required } from "./form.ts";

/**
 * The schema of every message: its fields, in the order of the binary (packed) encoding. JSON decoding, packing and
 * unpacking are derived from it. Existing fields never move, because earlier releases read them by position. Add a new field
 * at the end. If the current last field may be absent, a reader would confuse the two, so use a new message kind instead.
 */

/** A message of any type, while it is read or packed. */
interface Draft {
  [name: string]: unknown;
  readonly from: NodeId;
  term?: Term;
  readonly prevLogIndex?: LogIndex;
  logClusterId?: string;
  quiesce?: true;
  snapshot?: true;
  entries?: readonly Entry[];
  fingerprint?: Fingerprint | undefined;
}

interface MessagePart extends Field<Draft> {
  readonly pack: (message: Draft, writer: PackedWriter) => void;
  readonly unpack: (reader: PackedReader, draft: Draft) => void;
}

/** The highest accepted term, well below 2^53, where integers lose precision. Real elections never reach it. */
const MAX_TERM = 2 ** 48;
/** A non-negative integer field. `absent` is its default in JSON, or the name of the field that supplies the default. */
function count(name: string, absent?: number | string): MessagePart {
  return {
    read: (fields, draft) => {
      const value = typeof absent === "string" ? (draft[absent] as number) : absent;
      draft[name] = value === undefined ? fields.count(name) : fields.countOr(name, value);
    },
    pack: (message, writer) => writer.number(message[name] as number),
    unpack: (reader, draft) => {
      draft[name] = reader.count();
    },
  };
}

function setTerm(draft: Draft, term: Term): void {
  if (term > MAX_TERM) throw badMessage(`field "term" exceeds ${MAX_TERM}`);
  draft.term = term;
}

const term: MessagePart = {
  read: (fields, draft) => setTerm(draft, fields.count("term")),
  pack: (message, writer) => writer.number(message.term as Term),
  unpack: (reader, draft) => setTerm(draft, reader.count()),
};

/** The id of a candidate or leader, which must be the sender's. Packed messages do not repeat it. */
function sender(name: string): MessagePart {
  return {
    read: (fields, draft) => {
      const id = fields.name(name);
      if (id !== draft.from)
        throw badMessage(`field "${name}" names ${id}, but the message comes from ${draft.from}`);
      draft[name] = id;
    },
    pack: () => undefined,
    unpack: (_reader, draft) => {
      draft[name] = draft.from;
    },
  };
}

/**
 * A boolean field. A message's flags are packed into one byte, starting at the lowest bit. `must`: required in JSON. `may`:
 * defaults to false. `only`: the field is present only when it is true.
 */
type MessageFlag = readonly [presence: "must" | "may" | "only", name: string];

function flags(...all: readonly MessageFlag[]): MessagePart {
  const set = (draft: Draft, [presence, name]: MessageFlag, isTrue: boolean) => {
    if (isTrue || presence !== "only") draft[name] = isTrue;
  };
  return {
    read: (fields, draft) => {
      for (const flag of all) {
        const [presence, name] = flag;
        set(draft, flag, presence === "must" ? fields.boolean(name) : fields.booleanOr(name, false));
      }
    },
    pack: (message, writer) => {
      let byte = 0;
      for (let at = 0; at < all.length; at++) if (message[all[at]![1]]) byte |= 1 << at;
      writer.byte(byte);
    },
    unpack: (reader, draft) => {
      const byte = reader.byte();
      for (let at = 0; at < all.length; at++) set(draft, all[at]!, (byte & (1 << at)) !== 0);
    },
  };
}

/** Defines an optional field at the end of a binary (packed) message. Earlier releases neither write nor read such a field. */
function last(name: string, kind: "name" | "count"): MessagePart {
  return {
    read: optional(name, kind).read,
    pack: (message, writer) => {
      const value = message[name];
      if (typeof value === "string") writer.text(value);
      else if (typeof value === "number") writer.number(value);
    },
    unpack: (reader, draft) => {
      if (!reader.atEnd) draft[name] = kind === "name" ? reader.text() : reader.count();
    },
  };
}

/** An optional fingerprint at the end of a packed message, like `last`. Only its known fields are written. */
const fingerprint: MessagePart = {
  read: (fields, draft) => {
    if (fields.has("fingerprint")) draft.fingerprint = readFingerprint(fields.object("fingerprint"));
  },
  pack: ({ type, pastCommit, fingerprint: given }, writer) => {
    // Binary fields are identified by position, and the optional `pastCommit` precedes the fingerprint. If `pastCommit` is
    // absent, omit the fingerprint too, or a reader would take its first number for `pastCommit`.
    if (given === undefined || (type === "AppendEntries" && pastCommit === undefined)) return;
    writer.number(given.index);
    writer.number(given.term);
    if (given.time === undefined) return;
    writer.number(given.time);
    if (given.checksum !== undefined) writer.number(given.checksum);
  },
  unpack: (reader, draft) => {
    if (reader.atEnd) return;
    const read: { -readonly [Name in keyof Fingerprint]: Fingerprint[Name] } = {
      index: reader.count(),
      term: reader.count(),
    };
    if (!reader.atEnd) read.time = reader.count();
    if (!reader.atEnd) read.checksum = reader.count();
    draft.fingerprint = read;
  },
};

const HAS_CLUSTER = 0x1;
const QUIESCE = 0x2;
const SNAPSHOT = 0x4;

/** One byte with flags for `logClusterId`, `quiesce` and `snapshot`, followed by the cluster id if there is one. */
const clusterAndRequests: MessagePart = {
  read: (fields, draft) => {
    if (fields.has("logClusterId")) draft.logClusterId = fields.text("logClusterId");
    if (fields.booleanOr("quiesce", false)) draft.quiesce = true;
    if (fields.booleanOr("snapshot", false)) draft.snapshot = true;
  },
  pack: ({ logClusterId, quiesce, snapshot }, writer) => {
    const hasCluster = logClusterId === undefined ? 0 : HAS_CLUSTER;
    writer.byte(hasCluster | (quiesce ? QUIESCE : 0) | (snapshot ? SNAPSHOT : 0));
    if (logClusterId !== undefined) writer.text(logClusterId);
  },
  unpack: (reader, draft) => {
    const byte = reader.byte();
    if (byte & HAS_CLUSTER) draft.logClusterId = reader.text();
    if (byte & QUIESCE) draft.quiesce = true;
    if (byte & SNAPSHOT) draft.snapshot = true;
  },
};

const entries: MessagePart = {
  read: (fields, draft) => {
    draft.entries = decodeEntries(fields, draft.prevLogIndex ?? 0);
    checkAppendEntries(draft as unknown as AppendEntries);
  },
  pack: (message, writer) => packEntries(message.entries as readonly LogEntry[], writer),
  unpack: (reader, draft) => {
    draft.entries = unpackEntries(reader, draft.prevLogIndex ?? 0);
    checkAppendEntries(draft as unknown as AppendEntries);
  },
};

function checkAppendEntries(message: AppendEntries): void {
  const { prevLogIndex, prevLogTerm } = message;
  if ((prevLogIndex === 0) !== (prevLogTerm === 0)) throw badMessage("only index 0 can have term 0");
  let before = prevLogTerm;
  for (const entry of message.entries) {
    if (entry.term < before || entry.term === 0)
      throw badMessage("entry terms must be at least 1, and must not decrease");
    before = entry.term;
  }
  if (before > message.term) throw badMessage("an entry's term exceeds the message's term");
  if (message.heartbeatMs > MAX_HEARTBEAT_MS)
    throw badMessage(`field "heartbeatMs" exceeds ${MAX_HEARTBEAT_MS}`);
}

const bytes: MessagePart = {
  read: (fields, draft) => {
    const read = fromBase64(fields.text("bytes"));
    if (read === null) throw badMessage('field "bytes" must be base64');
    draft.bytes = read;
  },
  pack: (message, writer) => writer.sized(message.bytes as Uint8Array),
  unpack: (reader, draft) => {
    draft.bytes = reader.sized();
  },
};

/** A list field whose items have their own functions for reading, packing and unpacking. */
function listOf<Item>(
  name: string,
  read: (value: unknown, position: number) => Item | null,
  pack: (item: Item, writer: PackedWriter) => void,
  unpack: (reader: PackedReader) => Item,
): MessagePart {
  return {
    read: (fields, draft) => {
      draft[name] = fields.list(name).flatMap((value, position) => read(value, position) ?? []);
    },
    pack: (message, writer) => {
      const items = message[name] as readonly Item[];
      writer.length(items.length);
      for (const item of items) pack(item, writer);
    },
    unpack: (reader, draft) => {
      draft[name] = reader.list(() => unpack(reader));
    },
  };
}

const commands = listOf<ForwardedCommand>(
  "commands",
  (value, position) => {
    const where = `command ${position}`;
    const fields = MessageFields.of(value, where);
    const payload = decodePayload(fields, where);
    const call = fields.has("call") ? fields.object("call") : null;
    return {
      sequence: fields.count("sequence"),
      floor: fields.count("floor"),
      ...payload,
      ...(call && {
        call: {
          id: call.name("id"),
          until: call.count("until"),
          ...(call.has("fingerprint") && { fingerprint: call.count("fingerprint") }),
        },
      }),
    };
  },
  ({ sequence, floor, schema, bytes }, writer) => {
    writer.number(sequence);
    writer.number(floor);
    writer.number(schema);
    writer.sized(bytes);
  },
  (reader) => ({
    sequence: reader.count(),
    floor: reader.count(),
    schema: reader.count(),
    bytes: reader.sized(),
  }),
);

const OUTCOMES: readonly ForwardResult["outcome"][] = ["appended", "applied", "refused"];

const results = listOf<ForwardResult>(
  "results",
  (value, position) => {
    const fields = MessageFields.of(value, `result ${position}`);
    const sequence = fields.count("sequence");
    const outcome = fields.text("outcome");
    if (outcome === "appended")
      return { sequence, outcome, index: fields.count("index"), term: fields.count("term") };
    if (outcome === "applied") return { sequence, outcome };
    if (outcome === "refused") return { sequence, outcome, reason: fields.textOr("reason", "not-leader") };
    // Ignore an outcome that this release does not know. Treating it as a refusal would claim that the command is in no log,
    // which may be false.
    return null;
  },
  (result, writer) => {
    writer.number(result.sequence);
    writer.byte(OUTCOMES.indexOf(result.outcome));
    if (result.outcome === "appended") {
      writer.number(result.index);
      writer.number(result.term);
    } else if (result.outcome === "refused") {
      writer.text(result.reason);
    }
  },
  (reader) => {
    const sequence = reader.count();
    const outcome = OUTCOMES[reader.byte()];
    if (outcome === "appended") return { sequence, outcome, index: reader.count(), term: reader.count() };
    if (outcome === "applied") return { sequence, outcome };
    // An unknown outcome cannot be skipped in the packed form, because its length is unknown too.
    if (outcome === undefined) throw badMessage(`result ${sequence} has an unknown outcome`);
    return { sequence, outcome, reason: reader.text() };
  },
);

interface PackedForm {
  /** The byte that precedes the message and identifies its type. */
  readonly kind: number;
  readonly parts: readonly MessagePart[];
}

/** The messages with a binary encoding: those that carry commands or accompany every batch of commands. */
const PACKED_FORMS: Readonly<Record<string, PackedForm>> = {
  AppendEntries: {
    kind: 1,
    parts: [
      sender("leaderId"),
      term,
      count("prevLogIndex"),
      count("prevLogTerm"),
      count("leaderCommit"),
      count("heartbeatMs", 0),
      count("round", 0),
      clusterAndRequests,
      entries,
      last("pastCommit", "count"),
      fingerprint,
    ],
  },
  AppendEntriesResponse: {
    kind: 2,
    parts: [
      flags(["must", "success"], ["only", "quiet"], ["only", "lowPriority"]),
      term,
      count("matchIndex"),
      count("conflictIndex"),
      count("conflictTerm"),
      count("prevLogIndex"),
      count("round"),
      fingerprint,
    ],
  },
  Forward: { kind: 3, parts: [count("boot"), count("call"), commands, last("toRun", "name")] },
  ForwardResponse: { kind: 4, parts: [count("boot"), count("call"), results, last("run", "name")] },
  SnapshotPart: { kind: 5, parts: [count("snapshot"), count("offset"), flags(["must", "isLast"]), bytes] },
};

function readMember(value: unknown): MemberStatus {
  const member = MessageFields.of(value, "a member");
  return {
    id: member.name("id"),
    role: member.text("role") === "voter" ? "voter" : "learner",
    state: member.text("state") as RoleName,
    address: member.name("address"),
    lag: member.countOrNull("lag"),
    contactMs: member.countOrNull("contactMs"),
    version: member.has("version") ? member.nameOrNull("version") : null,
  };
}

/** The remaining messages, which are encoded as JSON even inside a packed exchange. */
const JSON_FORMS: { readonly [type: string]: Form<Draft> | undefined } = {
  RequestVote: [
    term,
    sender("candidateId"),
    count("lastLogIndex"),
    count("lastLogTerm"),
    flags(["may", "preVote"], ["may", "leadershipTransfer"], ["only", "lowPriority"]),
    fingerprint,
  ],
  RequestVoteResponse: [
    term,
    flags(["must", "voteGranted"], ["may", "preVote"]),
    // The term of the vote request.
    count("requestTerm", "term"),
  ],
  TimeoutNow: [term],
  MembersRequest: [
    count("call"),
    required("remove", "nameOrNull"),
    optional("storeId", "name"),
    optional("transferTerm", "count"),
    optional("transferTo", "name"),
  ],
  MembersResponse: [
    count("call"),
    optional("members", (fields, name) => fields.list(name).map(readMember)),
    required("problem", "nameOrNull"),
    optional("storeId", "name"),
  ],
  RenewRequest: [count("call"), required("timers", "texts"), optional("expired", "texts")],
  RenewResponse: [count("call"), count("index")],
  LevelRequest: [optional("level", "count"), optional("stateMachineVersion", "count")],
  SnapshotRequest: [count("snapshot"), count("offset"), count("maxBytes"), count("after")],
  ReadIndex: [term, count("readId")],
  ReadIndexResponse: [term, count("readId"), required("readIndex", "countOrNull"), fingerprint],
  LogsDiffer: [term, count("index"), fingerprint],
};

/** Decodes a JSON message. Returns null if this release does not know its type. */
export function decodeMessage(fields: MessageFields, from: NodeId, to: NodeId): NodeMessage | null {
  const type = fields.text("type");
  const form = own(PACKED_FORMS, type)?.parts ?? own(JSON_FORMS, type);
  if (form === undefined) return null;
  const draft: Draft = { type, from, to };
  for (const { read } of form) read(fields, draft);
  return draft as unknown as NodeMessage;
}

function own<Value>(forms: { readonly [type: string]: Value | undefined }, type: string): Value | undefined {
  return Object.hasOwn(forms, type) ? forms[type] : undefined;
}

/** Writes the message in its packed form. Returns false, and writes nothing, if it has no packed form. */
export function packMessage(message: NodeMessage, writer: PackedWriter): boolean {
  const form = PACKED_FORMS[message.type];
  if (form === undefined) return false;
  // A `Forward` message with an idempotency key must be sent as JSON, because the binary form has no field for that id.
  if (message.type === "Forward" && message.commands.some(({ call }) => call !== undefined)) return false;
  writer.byte(form.kind);
  writer.section(() => {
    for (const { pack } of form.parts) pack(message as unknown as Draft, writer);
  });
  return true;
}

const FORMS_BY_KIND = new Map(
  Object.entries(PACKED_FORMS).map(([type, form]) => [form.kind, { type, ...form }]),
);

/** Decodes a packed message. Returns null if this release does not know its kind. */
export function unpackMessage(
  kind: number,
  reader: PackedReader,
  from: NodeId,
  to: NodeId,
): NodeMessage | null {
  const known = FORMS_BY_KIND.get(kind);
  if (known === undefined) return null;
  const draft: Draft = { type: known.type, from, to };
  for (const { unpack } of known.parts) unpack(reader, draft);
  return draft as unknown as NodeMessage;
}
