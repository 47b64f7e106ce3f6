import { isSameBytes } from "../../shared/client/entry.ts";
import type {
  ClientRequest,
  ClientTransport,
  Exchanged,
  Reply,
  ReplyHead,
} from "../../shared/client/exchange.ts";
import { parseRows } from "../../shared/client/flags.ts";
import { Limit, MAX_TIMER_MS } from "../../shared/client/limit.ts";
import { fieldsOf, isCount } from "../../shared/util/json.ts";
import { LineStream } from "./line-stream.ts";

/** The node's `?timeout` for a first line is at most 2 s. This much more lets its own error arrive, if it has no leader. */
const ERROR_ON_THE_WAY_MS = 50;

const encoder = new TextEncoder();

interface StreamReadsOptions {
  readonly waitMs: number;
  /** See `WatchOptions.from`. */
  readonly from: number | undefined;
  /** While this returns false, reads go to the node as they are. */
  readonly mayOpen: () => boolean;
}

/** One read of the watch: the arguments of a `ClientTransport`, and the parts of its target. */
interface WatchRead {
  readonly url: string;
  readonly request: ClientRequest;
  readonly timeout: Limit;
  readonly onProgress: (head: ReplyHead) => void;
  readonly path: string;
  /** The `?index` of a blocking read. */
  readonly index: number | null;
  readonly nodeTimeoutMs: number;
}

/**
 * Answers the reads of one watch from a stream. A read without `?index` gets the stream's first line. A blocking read gets
 * the next line, or the known state when the stream ends. So the watch keeps its retries, probes and time limits, and any
 * read can go to the node as it is instead.
 */
export class StreamReads {
  readonly #direct: ClientTransport;
  readonly #options: StreamReadsOptions;
  /** The watch's `from`, until a blocking read from that index has been answered. */
  #from: number | undefined;
  #stream: LineStream | null = null;
  /** The URLs that ignore `?stream`, or whose first line did not come in time, as behind a buffering proxy. */
  readonly #polled = new Set<string>();
  /** The state that the watch has, from a stream or not. */
  #known: Reply | null = null;

  constructor(direct: ClientTransport, options: StreamReadsOptions) {
    this.#direct = direct;
    this.#options = options;
    this.#from = options.from;
  }

  readonly transport: ClientTransport = async (url, request, timeout, onProgress) => {
    const [path = "", query] = request.target.split("?");
    // A liveness probe.
    if (!path.startsWith("/v1/kv/")) return await this.#direct(url, request, timeout, onProgress);
    const parameters = new URLSearchParams(query);
    const index = parameters.has("index") ? Number(parameters.get("index")) : null;
    const nodeTimeoutMs = Number(parameters.get("timeout"));
    const exchanged = await this.#answer({ url, request, timeout, onProgress, path, index, nodeTimeoutMs });
    this.#known = stateIn(exchanged);
    if (this.#known !== null && index === this.#from) this.#from = undefined;
    // A line shows that the node runs, which saves other reads their probes.
    if (this.#stream !== null && this.#known !== null) onProgress(this.#known);
    return exchanged;
  };

  /** Closes the stream, and returns whether there was one. No read may be pending. */
  close(): boolean {
    const stream = this.#stream;
    this.#stream = null;
    stream?.close();
    return stream !== null;
  }

  #answer(read: WatchRead): Promise<Exchanged | undefined> {
    const { url, index } = read;
    const stream = this.#stream;
    // Only a blocking read can tell whether the key was deleted after `from`, or the cluster was restored.
    const needsNode = index === this.#from;
    if (!needsNode && index !== null && stream?.url === url && (stream.end === null || stream.hasLine))
      return this.#next(stream, read);
    this.close();
    return needsNode || this.#polled.has(url) || !this.#options.mayOpen()
      ? this.#poll(read)
      : this.#open(read);
  }

  async #poll({ url, request, timeout, onProgress }: WatchRead): Promise<Exchanged | undefined> {
    const exchanged = await this.#direct(url, request, timeout, onProgress);
    // The node may come back with a newer release.
    if (stateIn(exchanged) === null) this.#polled.delete(url);
    return exchanged;
  }

  async #open(read: WatchRead): Promise<Exchanged | undefined> {
    const { url, request, path, index, nodeTimeoutMs, timeout } = read;
    const target = `${path}?stream&wait=${Math.round(this.#options.waitMs)}ms&timeout=${nodeTimeoutMs}`;
    const stream = new LineStream(this.#direct, url, { ...request, target });
    this.#stream = stream;
    const known = this.#known;
    this.#known = null;
    const first = await this.#firstAnswer(stream, read);
    if (first?.type !== "reply") return first;
    const state = stateIn(first);
    if (state === null) {
      this.#polled.delete(url);
      // A node with too many blocking reads refuses a stream, but still answers the read that the watch has asked for.
      return first.reply.status === 429 && index === null ? await this.#poll(read) : first;
    }
    if (!stream.isStream) this.#polled.add(url);
    if (this.#stream === null || index === null || known === null || !isSameState(known, state)) return first;
    this.#known = state;
    // The node's wait begins now, and a line that came in parts has stopped the timer.
    read.onProgress(state);
    timeout.restart();
    return await this.#next(stream, read);
  }

  /**
   * Waits for the first line. If it is late, an ordinary read competes with it, and the watch long-polls from then on. Both
   * share the read's time limit, so that a frozen node is given up as soon as without a stream.
   */
  async #firstAnswer(stream: LineStream, read: WatchRead): Promise<Exchanged | undefined> {
    const { url, request, path, nodeTimeoutMs, timeout, onProgress } = read;
    // Not `Promise.withResolvers`, because the client also runs on Node 20.
    let compete: (read: Promise<Exchanged | undefined>) => void;
    const ordinary = new Promise<Exchanged | undefined>((resolve) => {
      compete = resolve;
    });
    let limit: Limit | undefined;
    const timer = setTimeout(() => {
      // Any other response is an ordinary read's, and may take as long.
      if (stream.head !== null && !stream.isStream) return;
      this.#polled.add(url);
      // A node that has sent a head is not frozen.
      if (stream.head !== null) timeout.restart();
      limit = new Limit(MAX_TIMER_MS, timeout);
      const target = `${path}?timeout=${nodeTimeoutMs}`;
      compete(this.#direct(url, { ...request, target }, limit, onProgress));
    }, nodeTimeoutMs + ERROR_ON_THE_WAY_MS);
    const first = await Promise.race([this.#next(stream, read), ordinary]);
    clearTimeout(timer);
    if (limit !== undefined) {
      limit.abort();
      this.close();
    }
    return first;
  }

  /** Waits for a line or the end. Resolves with undefined when `timeout` is over. */
  #next(stream: LineStream, { timeout, onProgress }: WatchRead): Promise<Exchanged | undefined> {
    return new Promise((resolve) => {
      const settle = (exchanged: Exchanged | undefined): void => {
        stream.onChange = () => undefined;
        if (this.#stream === stream && (exchanged?.type !== "reply" || !stream.isStream)) this.close();
        resolve(exchanged);
      };
      stream.onChange = () => {
        const line = stream.takeLine();
        if (line !== null) settle(answerOf(line));
        else if (stream.end !== null) settle(this.#atEnd(stream, stream.end));
        // Progress stops the time limit for the reply's beginning, which also covers the wait for a line.
        else if (stream.head !== null && (stream.isReceiving || !stream.isStream)) onProgress(stream.head);
      };
      timeout.onEnd(() => settle(undefined));
      stream.onChange();
    });
  }

  #atEnd({ isStream }: LineStream, end: Exchanged): Exchanged {
    if (!isStream || end.type !== "reply") return end;
    if (this.#known === null)
      return { type: "lost", cause: new Error("the stream ended before its first line") };
    return { type: "reply", reply: this.#known };
  }
}

/** Turns a line into the response to an ordinary read. */
function answerOf(line: Uint8Array): Exchanged {
  const { Index: index, KV: row } = fieldsOf(parseRows(line));
  if (!isCount(index) || row === undefined)
    return { type: "lost", cause: new Error("the stream has a malformed line") };
  const headers = { get: (name: string) => (name === "x-consul-index" ? String(index) : null) };
  const body = encoder.encode(JSON.stringify([row]));
  return { type: "reply", reply: { status: row === null ? 404 : 200, headers, body } };
}

/** Returns the reply if it has the key's state, and null after any failure. */
function stateIn(exchanged: Exchanged | undefined): Reply | null {
  if (exchanged?.type !== "reply") return null;
  const { status, headers } = exchanged.reply;
  return (status === 200 || status === 404) && headers.get("x-consul-index") !== null
    ? exchanged.reply
    : null;
}

function isSameState(a: Reply, b: Reply): boolean {
  return a.status === b.status && (a.status === 404 || isSameBytes(a.body, b.body));
}
