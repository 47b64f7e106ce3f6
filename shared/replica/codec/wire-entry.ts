import { FIRST_CLUSTER_VERSION } from "../../raft/cluster-version.ts";
import { makeConfiguration, nodesOf } from "../../raft/configuration.ts";
import { configurationSize, entryOverheadBytes } from "../../raft/replication.ts";
import type { Configuration, EntryKind, LogIndex, Member, NodeId, Slot, Term } from "../../raft/types.ts";
import type { LogEntry, Origin, Payload, UncountedEntry } from "../../storage/entry.ts";
import { TEXT_SCHEMA } from "../../storage/entry.ts";
import { fromBase64 } from "../../util/base64.ts";
import type { Fingerprint } from "../messages.ts";
import { badMessage, MessageFields, parseObject } from "./fields.ts";
import type { PackedReader, PackedWriter } from "./packed.ts";

/**
 * The wire format of an entry: JSON with the Raft paper's field names, in which a text command stays readable. An entry's
 * index is not sent, because it follows from prevLogIndex and the entry's position.
 */

const utf8 = new TextEncoder();
const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Caches each entry's JSON while the entry is in memory, so that it is encoded once for all followers. */
const encoded = new WeakMap<LogEntry, string>();

export function encodeEntry(entry: LogEntry): string {
  const known = encoded.get(entry);
  if (known !== undefined) return known;
  const { time, origin } = entry.data;
  const text = JSON.stringify({
    term: entry.term,
    kind: entry.kind,
    time,
    ...(origin && { origin: [origin.node, origin.boot, origin.sequence, origin.floor] }),
    ...(entry.kind === "command" && encodePayload(entry.data)),
    ...(entry.configuration && { configuration: entry.configuration }),
  });
  encoded.set(entry, text);
  return text;
}

/** Decodes a JSON message's entries. `previous` is the index before the first entry. */
export function decodeEntries(fields: MessageFields, previous: LogIndex): UncountedEntry[] {
  if (!fields.has("entries")) return [];
  return fields
    .list("entries")
    .map((value, position) => decodeEntry(value, previous + 1 + position, `entry ${position}`));
}

function decodeEntry(value: unknown, index: LogIndex, where: string): UncountedEntry {
  const fields = MessageFields.of(value, where);
  const kind = decodeKind(fields.text("kind"), where);
  const term = fields.count("term");
  const time = fields.count("time");
  if (kind === "configuration") {
    return configurationEntry(index, term, time, decodeConfiguration(fields.object("configuration")));
  }
  if (kind === "noop") return noopEntry(index, term, time);
  const { schema, bytes } = decodePayload(fields, where);
  const origin = fields.has("origin") ? decodeOrigin(fields.list("origin"), where) : null;
  return commandEntry(index, term, { time, origin, schema, bytes });
}

function commandEntry(index: LogIndex, term: Term, data: Payload): UncountedEntry {
  return { index, term, kind: "command", size: data.bytes.length + entryOverheadBytes, data };
}

function noopEntry(index: LogIndex, term: Term, time: number): UncountedEntry {
  return { index, term, kind: "noop", size: entryOverheadBytes, data: ownPayload(time) };
}

function configurationEntry(
  index: LogIndex,
  term: Term,
  time: number,
  configuration: Configuration,
): UncountedEntry {
  const data = ownPayload(time, configuration);
  return { index, term, kind: "configuration", size: configurationSize(configuration), configuration, data };
}

/** The payload of an entry that Raft makes itself. */
export function ownPayload(time: number, configuration?: Configuration): Payload {
  const bytes = configuration ? utf8.encode(JSON.stringify(configuration)) : new Uint8Array();
  return { time, origin: null, schema: 0, bytes };
}

/** Encodes a command's payload: text under `cmd`, anything else as base64 under `data`. */
export function encodePayload({ schema, bytes }: Pick<Payload, "schema" | "bytes">): Record<string, unknown> {
  if (schema === TEXT_SCHEMA) {
    try {
      return { cmd: strictUtf8.decode(bytes) };
    } catch {
      // The bytes are not valid UTF-8, so they are sent as base64.
    }
  }
  return { schema, data: bytes.toBase64() };
}

export function decodePayload(fields: MessageFields, where: string): Pick<Payload, "schema" | "bytes"> {
  if (!fields.has("data")) return { schema: TEXT_SCHEMA, bytes: utf8.encode(fields.text("cmd")) };
  const bytes = fromBase64(fields.text("data"));
  if (bytes === null) throw badMessage(`field "data" of ${where} must be base64`);
  return { schema: fields.count("schema"), bytes };
}

function decodeKind(text: string, where: string): EntryKind {
  if (text === "command" || text === "noop" || text === "configuration") return text;
  throw badMessage(`field "kind" of ${where} must be command, noop or configuration`);
}

function decodeOrigin(list: readonly unknown[], where: string): Origin {
  const [node, boot, sequence, floor] = list;
  const fields = MessageFields.of({ node, boot, sequence, floor }, `origin of ${where}`);
  return {
    node: fields.text("node"),
    boot: fields.count("boot"),
    sequence: fields.count("sequence"),
    floor: fields.count("floor"),
  };
}

function decodeConfiguration(fields: MessageFields): Configuration {
  const list = <Item>(name: string, read: (fields: MessageFields) => Item): Item[] =>
    fields.has(name) ? fields.list(name).map((value) => read(MessageFields.of(value, `one of ${name}`))) : [];
  const configuration = makeConfiguration({
    clusterId: fields.text("clusterId"),
    slots: fields.list("slots").map((value) => decodeSlot(MessageFields.of(value, "a slot"))),
    level: fields.countOr("level", FIRST_CLUSTER_VERSION),
    stateMachineVersion: fields.countOr("stateMachineVersion", 1),
    learners: list("learners", (learner) => ({
      ...decodeMember(learner),
      ...(learner.booleanOr("stays", false) && { stays: true }),
    })),
    removed: list("removed", (node) => ({ id: node.text("id"), storeId: node.text("storeId") })),
  });
  const ids = nodesOf(configuration).map(({ id }) => id);
  if (ids.length === 0 || new Set(ids).size < ids.length)
    throw badMessage("a configuration must list each member only once");
  return configuration;
}

function decodeSlot(slot: MessageFields): Slot {
  return slot.textOrNull("id") === null ? { id: null, address: slot.text("address") } : decodeMember(slot);
}

function decodeMember(member: MessageFields): Member {
  return {
    id: member.text("id"),
    storeId: member.text("storeId"),
    address: member.text("address"),
    ...(member.has("replaces") && { replaces: member.text("replaces") }),
  };
}

// ---- packed ----

const ENTRY_KINDS: readonly EntryKind[] = ["command", "noop", "configuration"];
const HAS_ORIGIN = 0x10;

/** Caches the packed bytes of an array of entries, because the same array is sent to every follower. */
const packedEntries = new WeakMap<readonly LogEntry[], Uint8Array>();
/** Arrays with fewer entries than this are not cached: packing them again is faster than the lookup. */
const MIN_CACHED_ENTRIES = 4;

export function packEntries(entries: readonly LogEntry[], writer: PackedWriter): void {
  const packed = packedEntries.get(entries);
  if (packed !== undefined) {
    writer.raw(packed);
    return;
  }
  const written = writer.written(() => packEach(entries, writer));
  if (entries.length >= MIN_CACHED_ENTRIES) packedEntries.set(entries, written);
}

function packEach(entries: readonly LogEntry[], writer: PackedWriter): void {
  // Write the ids of the nodes that the commands came from once, as a list. Each entry then refers to its node by position.
  // That saves space, because many commands come from few nodes.
  // A command with an idempotency key has an origin of its own, so the list can be as long as `entries`.
  const positions = new Map<NodeId, number>();
  for (const { data } of entries) {
    const node = data.origin?.node;
    if (node !== undefined && !positions.has(node)) positions.set(node, positions.size);
  }
  writer.length(positions.size);
  for (const node of positions.keys()) writer.text(node);
  writer.length(entries.length);
  for (const entry of entries) packEntry(writer, entry, positions);
}

function packEntry(writer: PackedWriter, entry: LogEntry, positions: ReadonlyMap<NodeId, number>): void {
  const { origin, time, schema, bytes } = entry.data;
  const kind = ENTRY_KINDS.indexOf(entry.kind);
  writer.byte(origin === null ? kind : kind | HAS_ORIGIN);
  writer.number(entry.term);
  writer.number(time);
  if (origin !== null) {
    writer.length(positions.get(origin.node)!);
    writer.number(origin.boot);
    writer.number(origin.sequence);
    writer.number(origin.floor);
  }
  if (entry.kind === "command") {
    writer.number(schema);
    writer.sized(bytes);
  } else if (entry.kind === "configuration") {
    writer.text(JSON.stringify(entry.configuration));
  }
}

/** Decodes a packed message's entries. `previous` is the index before the first entry. */
export function unpackEntries(reader: PackedReader, previous: LogIndex): UncountedEntry[] {
  const origins = reader.list(() => reader.text());
  let index = previous;
  return reader.list(() => unpackEntry(reader, ++index, origins));
}

function unpackEntry(reader: PackedReader, index: LogIndex, origins: readonly NodeId[]): UncountedEntry {
  const form = reader.byte();
  const term = reader.count();
  const time = reader.count();
  const origin = (form & HAS_ORIGIN) === 0 ? null : unpackOrigin(reader, origins);
  switch (ENTRY_KINDS[form & ~HAS_ORIGIN]) {
    case "command": {
      const schema = reader.count();
      return commandEntry(index, term, { time, origin, schema, bytes: reader.sized() });
    }
    case "noop":
      return noopEntry(index, term, time);
    case "configuration":
      return configurationEntry(index, term, time, decodeConfiguration(parseObject(reader.text())));
    default:
      throw badMessage("a packed entry has an unknown kind");
  }
}

function unpackOrigin(reader: PackedReader, origins: readonly NodeId[]): Origin {
  const node = origins[reader.length()];
  if (node === undefined) throw badMessage("a packed origin has no node ID");
  return { node, boot: reader.count(), sequence: reader.count(), floor: reader.count() };
}

export function readFingerprint(given: MessageFields): Fingerprint {
  return {
    index: given.count("index"),
    term: given.count("term"),
    ...(given.has("time") && { time: given.count("time") }),
    ...(given.has("time") && given.has("checksum") && { checksum: given.count("checksum") }),
  };
}
