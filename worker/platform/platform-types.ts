import type { ExchangeBody, TransportReply } from "../../shared/replica/ports.ts";
import type { DurableStorage } from "../../shared/storage/port.ts";
import type { Location } from "./locations.ts";

/**
 * Types for the subset of Cloudflare Workers that this package uses. With them, an importing program can use any version of
 * Cloudflare's own types, or none. test/types/durable-object.ts checks that the two are compatible.
 */

/** A Durable Object's storage, SQLite-backed. */
export interface PlatformStorage extends DurableStorage {
  readonly kv: {
    get(key: string): unknown;
    put(key: string, value: unknown): void;
    delete(key: string): boolean;
  };
  /** Sets the object's single alarm, in milliseconds since the epoch. */
  setAlarm(scheduledTime: number): Promise<void>;
  getAlarm(): Promise<number | null>;
  deleteAlarm(): Promise<void>;
}

/** The first argument of a Durable Object's constructor (`DurableObjectState`). */
export interface PlatformState {
  /** `name`: its name in the namespace; undefined for a Durable Object that was called by its id. */
  readonly id: { readonly name?: string | undefined };
  readonly storage: PlatformStorage;
  /** Delivers nothing to the Durable Object until `work` is done. */
  blockConcurrencyWhile<Result>(work: () => Promise<Result>): Promise<Result>;
  /** Ends the Durable Object at once. The next event starts it again from its storage. */
  abort(reason?: string): void;
}

/** `DurableObject` from "cloudflare:workers", or a class that extends it. */
export type DurableObjectBase = abstract new (state: never, env: never) => object;

/** The RPC method that a node's Durable Object offers to its peers. */
export interface PeerStub {
  /**
   * Delivers a batch of messages to the node. Resolves with null if the node did not receive them. `from` is the caller's
   * id, which older releases omit.
   */
  exchange(body: ExchangeBody, from?: string): Promise<TransportReply | null>;
}

/** The stub by which a Durable Object is called. */
export interface PlatformStub extends PeerStub {
  fetch(request: Request): Promise<Response>;
}

export interface StubOptions {
  readonly locationHint?: Location;
  /** How many times the platform may retry a failed request, and for how long after the request began. */
  readonly retry?: { readonly maxRetries: number; readonly timeoutMs?: number };
}

/** Looks up the Durable Objects of a class by name (`DurableObjectNamespace`). */
export interface PlatformNamespace {
  getByName(name: string, options?: StubOptions): PlatformStub;
}

/** The namespace of groups' members. */
export interface GroupNamespace extends PlatformNamespace {
  /** The id's text has 64 hexadecimal digits. */
  idFromName(name: string): { toString(): string };
  jurisdiction(name: string): GroupNamespace;
}

/** The Durable Object's end of a WebSocket. */
export interface PlatformSocket {
  send(message: string): void;
  close(code?: number, reason?: string): void;
  /** Keeps a small value with the socket while the Durable Object is evicted. */
  serializeAttachment(value: unknown): void;
  deserializeAttachment(): unknown;
}

/** The part of `DurableObjectState` for WebSockets that stay open while the Durable Object is evicted. */
export interface SocketState {
  acceptWebSocket(socket: PlatformSocket, tags?: string[]): void;
  getWebSockets(tag?: string): PlatformSocket[];
  /** Sets an automatic response to one message, which the platform sends without waking the Durable Object. */
  setWebSocketAutoResponse(pair: { readonly request: string; readonly response: string }): void;
}

/** An R2 binding (`R2Bucket`). */
export interface PlatformBucket {
  put(key: string, value: string | Uint8Array): Promise<unknown>;
  get(key: string): Promise<{ text(): Promise<string> } | null>;
  /** Lists keys in order. A page may be short or empty although it is `truncated`. */
  list(options: {
    prefix: string;
    cursor?: string;
  }): Promise<{ objects: { key: string }[] } & ({ truncated: true; cursor: string } | { truncated: false })>;
  /** Takes at most 1,000 keys. */
  delete(keys: string[]): Promise<void>;
}
