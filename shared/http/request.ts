/**
 * The part of a request that the node's routes use. Fetch's `Request` satisfies it, as does the cheaper object that the Node
 * host parses from a socket.
 */
export interface HttpRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: {
    get(name: string): string | null;
    /** @internal True if the host knows that there is none of the `RARE_HEADERS`, so that routes need not look for them. */
    readonly isOrdinary?: boolean;
  };
  readonly body: ReadableStream<Uint8Array> | Uint8Array | null;
  /** Aborted when the client disconnects. */
  readonly signal?: AbortSignal | undefined;
  /** @internal Announces a large response. Returns a promise if the client must first read earlier ones on its connection. */
  readonly roomFor?: ((bytes: number) => Promise<void> | undefined) | undefined;
}

/** @internal The headers that affect a write, and that few requests have. */
export const RARE_HEADERS: readonly string[] = [
  "idempotency-key",
  "if-match",
  "if-none-match",
  "raft-forward",
  "x-consul-datacenter",
  "x-consul-namespace",
  "x-consul-partition",
];
