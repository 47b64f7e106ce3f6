import { ByteReader, ByteWriter } from "../keys/bytes.ts";
import { badOperation } from "./operation-rules.ts";

/** The settings with which a session is created. */
export interface SessionTerms {
  /** A lowercase UUID. */
  readonly id: string;
  readonly name: string;
  readonly node: string;
  /** The name of the token that created the session; empty if that token has full permissions. */
  readonly owner: string;
  /** The TTL as the client wrote it, e.g. `15s`. */
  readonly ttl: string;
  /** 0 if the session lasts until it is destroyed. */
  readonly ttlMs: number;
  /** How long the session's keys cannot be acquired after the session has ended. */
  readonly lockDelayMs: number;
  /** What happens to the session's keys when the session ends. */
  readonly behavior: "release" | "delete";
}

/** The commands of the store with SESSION_SCHEMA. Only the leader itself proposes `expire`. */
export type SessionCommand =
  | { readonly type: "create"; readonly session: SessionTerms }
  | { readonly type: "destroy"; readonly id: string }
  | { readonly type: "expire"; readonly timers: readonly string[] };

/** The maximum length of a session's text fields. It is small because sessions are kept in memory. */
export const MAX_SESSION_TEXT = 256;

/** A type or a behavior is stored as its position in these lists. */
const TYPES = ["create", "destroy", "expire"] as const;
const BEHAVIORS = ["release", "delete"] as const;

export function isSessionId(text: string): boolean {
  return /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/.test(text);
}

export function encodeSessionCommand(command: SessionCommand): Uint8Array {
  const writer = new ByteWriter();
  writer.byte(TYPES.indexOf(command.type));
  if (command.type === "destroy") writer.sizedText(command.id);
  else if (command.type === "expire") for (const timer of command.timers) writer.sizedText(timer);
  else {
    command.type satisfies "create";
    const { id, name, node, owner, ttl, ttlMs, lockDelayMs, behavior } = command.session;
    for (const text of [id, name, node, owner, ttl]) writer.sizedText(text);
    for (const number of [ttlMs, lockDelayMs, BEHAVIORS.indexOf(behavior)]) writer.varint(number);
  }
  return writer.finish();
}

/** Decodes a session command. Throws `bad-operation` 400 if the bytes are malformed. */
export function decodeSessionCommand(bytes: Uint8Array): SessionCommand {
  const reader = new ByteReader(bytes);
  const command = readCommand(reader);
  if (!reader.atEnd) throw badOperation("not a command for sessions");
  return command;
}

function readCommand(reader: ByteReader): SessionCommand {
  const type = TYPES[reader.byte()];
  if (type === undefined) throw badOperation("not a command for sessions");
  switch (type) {
    case "create":
      return { type, session: readTerms(reader) };
    case "destroy":
      return { type, id: reader.text() };
    case "expire": {
      const timers: string[] = [];
      while (!reader.atEnd) timers.push(reader.text());
      return { type, timers };
    }
  }
}

function readTerms(reader: ByteReader): SessionTerms {
  const text = () => reader.text();
  const texts = { id: text(), name: text(), node: text(), owner: text(), ttl: text() };
  if (!isSessionId(texts.id) || Object.values(texts).some(({ length }) => length > MAX_SESSION_TEXT))
    throw badOperation(`a session has a UUID, and texts of ${MAX_SESSION_TEXT} characters at most`);
  const times = { ttlMs: reader.varint(), lockDelayMs: reader.varint() };
  const behavior = BEHAVIORS[reader.varint()];
  if (behavior === undefined) throw badOperation("a session releases its keys or deletes them");
  return { ...texts, ...times, behavior };
}
