import type { Socket } from "node:net";
import { connect } from "node:net";
import { expect, onTestFinished } from "vitest";
import { CHANNEL_PATH } from "../../../../ec2-node/channel.ts";
import { nodeHttpHost } from "../../../../ec2-node/http/http-host.ts";
import type { ListenOptions } from "../../../../ec2-node/http/server.ts";
import { listen } from "../../../../ec2-node/http/server.ts";
import { withWatchStreams } from "../../../../ec2-node/http/watch/stream-route.ts";
import { UnsentLines } from "../../../../ec2-node/http/watch/unsent-lines.ts";
import { createHandlerWith } from "../../../../shared/http/handler.ts";
import type { HandlerOptions } from "../../../../shared/http/handler-options.ts";
import type { HttpRequest } from "../../../../shared/http/request.ts";
import type { Row } from "../../../shared/http/kv/support.ts";
import { SoloNode } from "../../../shared/http/kv/support.ts";
import { put } from "../../../shared/store/support.ts";
import { POLLING } from "../../../support/until.ts";

export interface Line {
  readonly Index: number;
  readonly KV: (Row & { readonly Session?: string }) | null;
}

export interface Setup extends Partial<ListenOptions> {
  readonly handlerOptions?: HandlerOptions;
  readonly maxWaits?: number;
  readonly unsent?: UnsentLines;
  /** Serves the routes of a released node or a Durable Object. */
  readonly ignoresStream?: boolean;
}

/** Serves a store whose key `x` has the value 1 and the index 2. */
export async function serve({ handlerOptions, maxWaits, ignoresStream, unsent, ...options }: Setup = {}) {
  const solo = new SoloNode({}, maxWaits);
  const { store } = solo.bench;
  solo.bench.command("SET x=1");
  const answer = createHandlerWith(
    (context, table) =>
      ignoresStream ? table : withWatchStreams({ ...context, store }, table, unsent ?? new UnsentLines()),
    solo.api,
    store,
    { ...handlerOptions, host: nodeHttpHost },
  );
  const requests: HttpRequest[] = [];
  const handler = (request: HttpRequest) => {
    if (!request.url.endsWith(CHANNEL_PATH)) requests.push(request);
    return answer(request);
  };
  const server = await listen({ host: "127.0.0.1", port: 0, hasFastPath: true, handler, ...options });
  onTestFinished(() => server.close(0));
  return {
    solo,
    server,
    requests,
    set: (key: string, value: string) => void solo.bench.operations([put(key, value)]),
    ask: (target: string, headers = "") => new Reader(connect(server.port, "127.0.0.1")).get(target, headers),
    waiting: (count: number) => expect.poll(() => solo.waits.count, POLLING).toBe(count),
  };
}

/** Reads the first response on a socket, and checks its chunked framing strictly. */
export class Reader {
  readonly socket: Socket;
  head = "";
  /** The complete chunks. */
  body = "";
  /** What has not been parsed. After the last chunk, these are the next responses. */
  rest = "";
  isComplete = false;
  isClosed = false;

  constructor(socket: Socket) {
    this.socket = socket;
    onTestFinished(() => void socket.destroy());
    socket.setEncoding("latin1").on("error", () => undefined);
    socket.on("data", (text: string) => this.#read(text));
    socket.on("close", () => {
      this.isClosed = true;
    });
  }

  get(target: string, headers = ""): this {
    this.socket.write(`GET /v1/kv/${target} HTTP/1.1\r\nhost: 127.0.0.1\r\n${headers}\r\n`);
    return this;
  }

  get lines(): Line[] {
    const text = Buffer.from(this.body, "latin1").toString();
    return text
      .split("\n")
      .slice(0, -1)
      .map((line) => JSON.parse(line) as Line);
  }

  get values(): (string | null)[] {
    return this.lines.map(({ KV }) => KV && atob(KV.Value));
  }

  async status(): Promise<number> {
    await expect.poll(() => this.head, POLLING).not.toBe("");
    return Number(this.head.split(" ")[1]);
  }

  async reaches(index: number): Promise<void> {
    await expect
      .poll(() => this.body.includes(`{"Index":${index},`) && this.body.endsWith("\n"), POLLING)
      .toBe(true);
  }

  async completes(): Promise<void> {
    await expect.poll(() => this.isComplete, POLLING).toBe(true);
  }

  async closes(): Promise<void> {
    await expect.poll(() => this.isClosed, POLLING).toBe(true);
  }

  #read(text: string): void {
    this.rest += text;
    if (this.head === "") {
      const end = this.rest.indexOf("\r\n\r\n");
      if (end < 0) return;
      this.head = this.rest.slice(0, end).toLowerCase();
      this.rest = this.rest.slice(end + 4);
    }
    while (!this.isComplete && this.head.includes("transfer-encoding: chunked")) {
      const [sizeLine, digits] = /^([\da-f]+)\r\n/.exec(this.rest) ?? [];
      if (sizeLine === undefined) return;
      const end = sizeLine.length + Number.parseInt(digits!, 16);
      if (this.rest.length < end + 2) return;
      expect(this.rest.slice(end, end + 2)).toBe("\r\n");
      this.body += this.rest.slice(sizeLine.length, end);
      this.rest = this.rest.slice(end + 2);
      this.isComplete = digits === "0";
    }
  }
}
