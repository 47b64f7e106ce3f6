/**
 * The part of a request that the node's routes use. Fetch's `Request` satisfies it, as does the cheaper object that the Node
 * host parses from a socket.
 */
export interface HttpRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: { get(name: string): string | null };
  readonly body: ReadableStream<Uint8Array> | Uint8Array | null;
  /** Aborted when the client disconnects. */
  readonly signal?: AbortSignal | undefined;
}
