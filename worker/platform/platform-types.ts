import type { ExchangeBody, TransportReply } from "../../shared/node/ports.ts";
import type { DurableStorage } from "../../shared/storage/port.ts";
import type { Location } from "./locations.ts";

/**
 * Types for the used part of the Workers platform. A program that imports the package needs no types of the platform,
 * and may have those of any release (test/types/durable-object.ts compiles only while these fit).
 */

/** An object's storage, SQLite-backed. */
export interface ObjectStorage extends DurableStorage {
  readonly kv: {
    get(key: string): unknown;
    put(key: string, value: unknown): void;
    delete(key: string): boolean;
  };
}

/** The first argument of an object's constructor (`DurableObjectState`). */
export interface ObjectState {
  /** `name`: its name in the namespace; undefined for an object that was called by its id. */
  readonly id: { readonly name?: string | undefined };
  readonly storage: ObjectStorage;
  /** Delivers nothing to the object until `work` is done. */
  blockConcurrencyWhile<Result>(work: () => Promise<Result>): Promise<Result>;
  /** Ends the object at once. The next event starts it again from its storage. */
  abort(reason?: string): void;
}

/** `DurableObject` of "cloudflare:workers", or a class that extends it. */
export type DurableObjectBase = abstract new (state: never, env: never) => object;

/** The RPC method of a node's object for the other objects. */
export interface PeerObject {
  /** Resolves with null when the node has not received the exchange. `from`: the caller's id, which older releases omit. */
  exchange(body: ExchangeBody, from?: string): Promise<TransportReply | null>;
}

/** The stub by which an object is called. */
export interface ObjectStub extends PeerObject {
  fetch(request: Request): Promise<Response>;
}

export interface StubOptions {
  readonly locationHint?: Location;
  /** How often the platform may repeat a failed call, and how long after its beginning. */
  readonly retry?: { readonly maxRetries: number; readonly timeoutMs?: number };
}

/** Gives the objects of a class by their names (`DurableObjectNamespace`). */
export interface ObjectNamespace {
  getByName(name: string, options?: StubOptions): ObjectStub;
}

/** The namespace of groups' members. */
export interface GroupNamespace extends ObjectNamespace {
  /** The id's text has 64 hexadecimal digits. */
  idFromName(name: string): { toString(): string };
  jurisdiction(name: string): GroupNamespace;
}

/** The object's end of a WebSocket. */
export interface ObjectSocket {
  send(message: string): void;
  close(code?: number, reason?: string): void;
  /** Keeps a small value with the socket while the object is evicted. */
  serializeAttachment(value: unknown): void;
  deserializeAttachment(): unknown;
}

/** The part of `DurableObjectState` for WebSockets that stay open while the object is evicted. */
export interface SocketState {
  acceptWebSocket(socket: ObjectSocket, tags?: string[]): void;
  getWebSockets(tag?: string): ObjectSocket[];
  /** The platform answers one text with another, and does not wake the object. */
  setWebSocketAutoResponse(pair: { readonly request: string; readonly response: string }): void;
}
