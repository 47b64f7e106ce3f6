import { checkedRead } from "../../../shared/http/access/checks.ts";
import type { HttpContext, RoutedRequest } from "../../../shared/http/context.ts";
import { httpError } from "../../../shared/http/http-error.ts";
import { currentIndex } from "../../../shared/http/kv/consul-index.ts";
import { KV_PATH } from "../../../shared/http/kv/key-path.ts";
import type { ReadRequest } from "../../../shared/http/kv/kv-parameters.ts";
import { isList, readRequest, waitTimeMs } from "../../../shared/http/kv/kv-parameters.ts";
import { readHeaders } from "../../../shared/http/kv/kv-reply.ts";
import { untilReadable } from "../../../shared/http/kv/read-route.ts";
import { flag, parameter, requestOptions } from "../../../shared/http/parameters.ts";
import type { Route } from "../../../shared/http/routes.ts";
import { STREAM_TYPE } from "../../../shared/protocol/watch-stream.ts";
import { PlainResponse } from "../plain-response.ts";
import { KeyFeed, stepsToWrite } from "./key-feed.ts";
import type { UnsentLines } from "./unsent-lines.ts";
import { WatchStream } from "./watch-stream.ts";
import type { StreamWatcher } from "./watcher.ts";
import { credentialsOf, permissionCheck } from "./watcher.ts";

/** Below the 60 s after which many proxies close an idle connection. */
const DEFAULT_WAIT = "30s";
const CHECK_MS = 1_000;
/** The most streams that have ended and still hold their last line. They no longer count as blocking reads. */
const MAX_ENDING = 4_096;

/** Adds `?stream` to GET /v1/kv/KEY. Only `listen` can send these responses, so the other hosts ignore the parameter. */
export function withWatchStreams(
  context: HttpContext,
  table: readonly Route[],
  unsent: UnsentLines,
): Route[] {
  const streams = new WatchStreams(context, unsent);
  return table.map((route) => {
    if (route.pattern !== KV_PATH || !route.methods.includes("GET")) return route;
    const handler: Route["handler"] = (request) => {
      if (!request.parameters.has("stream")) return route.handler(request);
      const named = readRequest(context.host, request);
      if (isList(named.form) || !flag(request, "stream")) return route.handler(request);
      return streams.answer(request, named);
    };
    return { ...route, handler };
  });
}

/** The watch streams of one port. */
class WatchStreams {
  readonly #context: HttpContext;
  readonly #unsent: UnsentLines;
  readonly #feeds = new Map<string, KeyFeed>();
  /** Includes the streams that have ended, and are still sending their last line. */
  readonly #watchers = new Set<StreamWatcher>();
  #endingCount = 0;
  #checkTimer: NodeJS.Timeout | undefined;

  constructor(context: HttpContext, unsent: UnsentLines) {
    this.#context = context;
    this.#unsent = unsent;
  }

  async answer(request: RoutedRequest, named: ReturnType<typeof readRequest>): Promise<Response> {
    const context = this.#context;
    const options = requestOptions(request);
    const waitMs = waitTimeMs(parameter(request, "wait") ?? DEFAULT_WAIT);
    const asked = await checkedRead<ReadRequest>(context, request, named, false);
    // `?index` has no effect: the first line comes at once, and carries its own index.
    const { read } = await untilReadable(context, { ...asked, blocking: null }, options);
    const headers = (index: number): Record<string, string> => ({
      "content-type": STREAM_TYPE,
      ...readHeaders(context, index, asked.isStale),
      // Tells nginx to pass each line on at once.
      "x-accel-buffering": "no",
    });
    if (request.method === "HEAD")
      return new PlainResponse(null, { status: 200, headers: headers(currentIndex(context)) });

    const slot = await takeSlot(context);
    // One read index may release thousands of requests, each for a large value.
    await context.pacer.turn();
    let stream: WatchStream | undefined;
    let steps = 0;
    try {
      // The read may have waited long for a leader.
      context.accessOf(request).check("read", asked.key);
      const opened = this.#open(request, asked.key, waitMs, slot);
      stream = opened.stream;
      const line = opened.feed.line(read.expiredUpTo);
      const index = currentIndex(context);
      steps = stepsToWrite(line);
      if (this.#endingCount >= MAX_ENDING || !stream.begin(line, index))
        throw httpError(
          429,
          "overloaded",
          "too many large values are waiting for watchers to read them: try again later",
        );
      void slot.ended.then(() => opened.stream.end(false));
      return new PlainResponse(null, { status: 200, headers: headers(index) }, stream);
    } catch (error) {
      if (stream === undefined) slot.release();
      else stream.close();
      throw error;
    } finally {
      context.pacer.done(steps);
    }
  }

  #open(
    request: RoutedRequest,
    key: string,
    waitMs: number,
    slot: WaitSlot,
  ): { feed: KeyFeed; stream: WatchStream } {
    const feed = this.#feeds.getOrInsertComputed(key, () => new KeyFeed(this.#context, key));
    const stream = new WatchStream({
      waitMs,
      unsent: this.#unsent,
      onReady: () => feed.serve(watcher),
      onEnd: () => {
        this.#endingCount++;
        slot.release();
        feed.watchers.delete(watcher);
        if (feed.watchers.size > 0) return;
        feed.unsubscribe();
        this.#feeds.delete(key);
      },
      onClose: () => {
        this.#endingCount--;
        this.#watchers.delete(watcher);
        if (this.#watchers.size === 0) clearInterval(this.#checkTimer);
      },
    });
    const watcher: StreamWatcher = { stream, key, request, credentials: credentialsOf(request) };
    feed.watchers.add(watcher);
    if (this.#watchers.size === 0) this.#checkTimer = setInterval(() => this.#check(), CHECK_MS).unref();
    this.#watchers.add(watcher);
    return { feed, stream };
  }

  #check(): void {
    const mayRead = permissionCheck(this.#context);
    for (const watcher of this.#watchers) {
      if (!mayRead(watcher)) watcher.stream.end(true);
      watcher.stream.check();
    }
    for (const feed of this.#feeds.values()) feed.retryPostponed();
  }
}

/** A stream's place among the node's blocking reads. */
interface WaitSlot {
  /** Resolves when the leader changes, the node stops, or the slot is released. */
  readonly ended: Promise<unknown>;
  release(): void;
}

/** Begins a wait that no change ends, so that it lasts as long as the stream. Rejects as `NodeApi.wait` does. */
async function takeSlot({ node }: HttpContext): Promise<WaitSlot> {
  const released = new AbortController();
  let isAdmitted = false;
  const subscribe = (): (() => void) => {
    isAdmitted = true;
    return () => undefined;
  };
  const ended = node.wait(subscribe, { waitMs: Number.POSITIVE_INFINITY, signal: released.signal });
  if (!isAdmitted) await ended;
  // Without a reason, `abort` would create an exception with a stack trace.
  return { ended: ended.catch(() => undefined), release: () => released.abort("the stream has ended") };
}
