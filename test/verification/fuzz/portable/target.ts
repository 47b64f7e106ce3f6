import type { Reply, SentRequest } from "./request.ts";

/** What the fuzz runs against: handlers in virtual time, processes behind sockets, or nodes in another runtime. */
export interface Target {
  /** Ids of the nodes; a request names one by its position. */
  readonly ids: readonly string[];
  /** The routes' credentials. Null means that none is required. */
  readonly secret: string | null;
  readonly token: string | null;
  /** Whether a path reaches the node as it is sent, dots and backslashes and all. */
  readonly keepsPaths: boolean;
  /** The longest time that a step may advance the clock, or that a blocking read may wait without a change. */
  readonly maxPassMs: number;
  /** The time after which a blocking read is certain to be waiting at its node. */
  readonly settledMs: number;
  send(node: number, request: SentRequest): Pending;
  /** Advances time until `isTrue`. Resolves with false if that takes longer than `limitMs`. */
  until(isTrue: () => boolean, limitMs: number): Promise<boolean>;
  pass(ms: number): Promise<void>;
  now(): number;
  /** Optional access to the nodes' internal state. */
  readonly inside?: {
    /** Returns each node's vote and term. */
    votes(): readonly string[];
    /** Everything in the store of a node, in order. */
    dump(node: number): readonly unknown[];
    /** Returns the routes' unexpected errors and the nodes' fatal errors. */
    faults(): readonly unknown[];
  };
}

/** A request under way. */
export interface Pending {
  /** Null until the reply arrives. */
  readonly reply: Reply | null;
  /** Set if no reply will arrive, because the connection broke or the handler threw. */
  readonly failure: unknown;
  /** Disconnects the client. */
  abandon(): void;
}
