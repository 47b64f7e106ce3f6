import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { ConnectOptions } from "../../../../exports/client.ts";
import { connect, watch } from "../../../../exports/client.ts";
import {
  DIGEST_HEADER,
  POLL_MS,
  SOCKET_HEADER,
  TYPED_VALUE_TYPE,
} from "../../../../shared/protocol/object-calls.ts";
import type { till } from "../../../support/remote-object.ts";

type SocketFault = "refused" | "forbidden" | "silent" | "silent after one result" | "closed after one result";

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms);

/** A group of release 0.5, which ignores acknowledgements, and the network in front of it. */
class Site {
  count = 0;
  hasSockets = true;
  delayMs = 0;
  /** The time that each message of a socket takes, one after the other. */
  messageMs = 0;
  fault: SocketFault | null = null;
  readonly sockets: SiteSocket[] = [];
  readonly requestTimes: number[] = [];
  readonly #polls = new Set<(value?: unknown) => void>();

  change(): void {
    this.count++;
    for (const socket of this.sockets) socket.deliver(`{"result":${this.count}}`);
    this.#endPolls();
  }

  deploy(): void {
    for (const socket of this.sockets) socket.dispatchEvent(new Event("close"));
    this.#endPolls();
  }

  async fetch({ url }: Request): Promise<Response> {
    this.requestTimes.push(Date.now());
    const known = new URL(url).searchParams.get("watch");
    if (known === `${this.count}`)
      await new Promise((resolve) => {
        this.#polls.add(resolve);
        setTimeout(resolve, POLL_MS);
      });
    const { count } = this;
    await pause(this.delayMs);
    if (known === `${count}`) return new Response(null, { status: 204 });
    const offer = known === "" && this.hasSockets && { [SOCKET_HEADER]: "1" };
    const headers = { "content-type": TYPED_VALUE_TYPE, [DIGEST_HEADER]: `${count}`, ...offer };
    return new Response(`{"result":${count}}`, { headers });
  }

  #endPolls(): void {
    for (const end of this.#polls) end();
    this.#polls.clear();
  }
}

class SiteSocket extends EventTarget {
  readonly protocols: string[];
  readonly sent: string[] = [];
  isOpen = true;
  #isSilent = false;
  #freeAt = 0;

  constructor(_url: string, protocols: string[]) {
    super();
    this.protocols = protocols;
    const { fault } = site;
    site.sockets.push(this);
    if (fault === "forbidden") throw new DOMException("not allowed", "SecurityError");
    this.#isSilent = fault === "silent" || fault === "refused";
    this.deliver(`{"result":${site.count}}`);
    this.#isSilent = fault !== null;
    if (fault === "refused" || fault === "closed after one result")
      setTimeout(() => this.dispatchEvent(new Event("close")), 50);
  }

  deliver(data: string): void {
    if (this.#isSilent || !this.isOpen) return;
    this.#freeAt = Math.max(this.#freeAt, Date.now()) + site.messageMs;
    const delayMs = this.#freeAt - Date.now() + site.delayMs;
    setTimeout(() => this.dispatchEvent(new MessageEvent("message", { data })), delayMs);
  }

  send(text: string): void {
    this.sent.push(text);
    if (text === "ping") this.deliver("pong");
  }

  close(): void {
    this.isOpen = false;
  }
}

let site: Site;
let stop: AbortController;

const handle = (options: Partial<ConnectOptions> = {}) =>
  connect<typeof till>({ nodes: ["http://127.0.0.1:1/g/a"], ...options });

function follow(options?: Partial<ConnectOptions>) {
  const seen = { counts: [] as number[], onRetry: vi.fn() };
  const counts = watch(handle(options), "count", { signal: stop.signal, onRetry: seen.onRetry });
  const run = async () => {
    for await (const count of counts) seen.counts.push(count);
  };
  run().catch((error) => expect(error).toBe(stop.signal.reason));
  return seen;
}

/** Changes the count once a second, and returns by how many seconds the watcher was behind at most. */
async function largestLag({ counts }: { counts: number[] }, seconds: number): Promise<number> {
  let largest = 0;
  for (let second = 0; second < seconds; second++) {
    site.change();
    await pass(1_000);
    largest = Math.max(largest, site.count - counts.at(-1)!);
  }
  expect(counts).toEqual([...new Set(counts)].sort((a, b) => a - b));
  return largest;
}

beforeEach(() => {
  site = new Site();
  stop = new AbortController();
  vi.useFakeTimers();
  vi.stubGlobal("WebSocket", SiteSocket);
  vi.stubGlobal("fetch", (request: Request) => site.fetch(request));
});

afterEach(() => {
  stop.abort();
  vi.useRealTimers().unstubAllGlobals().restoreAllMocks();
});

test.each([
  ["a socket", 8_000, true, 1],
  ["long polls", 8_000, false, 1],
  ["long polls at one of three nodes", 3_000, false, 3],
])("a watch by %s runs without errors where answers take %i ms", async (_, delayMs, hasSockets, length) => {
  Object.assign(site, { delayMs, hasSockets });
  const seen = follow({ nodes: Array.from({ length }, (_, at) => `http://127.0.0.1:${at + 1}`) });
  await pass(delayMs + 10);
  expect(seen.counts).toEqual([0]);
  await pass(120_000);
  site.change();
  await pass(2 * delayMs + 500);
  expect(seen.counts).toEqual([0, 1]);
  expect(seen.onRetry).not.toHaveBeenCalled();
  expect(site.sockets).toHaveLength(hasSockets ? 1 : 0);
});

test("a watcher on a slow link stays within a minute, even if the member sends every result", async () => {
  // Every pause before a reconnect is then as long as it can be.
  vi.spyOn(Math, "random").mockReturnValue(0.999);
  const seen = follow();
  await pass(1_000);
  site.messageMs = 4_000;
  expect(await largestLag(seen, 600)).toBeLessThanOrEqual(60);
});

test("a watch acknowledges what it has received, but not each small result", async () => {
  follow();
  await pass(1_000);
  const [socket] = site.sockets;
  expect(socket!.protocols).toContain("raft-lite.acks");
  const large = JSON.stringify({ result: "x".repeat(5_000) });
  for (let sent = 0; sent < 5; sent++) socket!.deliver(large);
  await pass(10);
  expect(socket!.sent).toEqual([
    "ping",
    `ack ${'{"result":0}'.length + 2 * large.length}`,
    `ack ${2 * large.length}`,
  ]);
});

test("a slow consumer does not get the last result of a socket that ended long ago", async () => {
  const counts = watch(handle(), "count", { signal: stop.signal });
  for (const count of [0, 1]) {
    const next = counts.next();
    await pass(100);
    site.change();
    await pass(100);
    expect((await next).value).toBe(count);
  }
  site.deploy();
  site.change();
  await pass(120_000);
  const next = counts.next();
  await pass(6_000);
  expect((await next).value).toBe(site.count);
});

test.each<[SocketFault, number]>([
  ["refused", 1],
  ["forbidden", 1],
  ["silent", 6],
  ["closed after one result", 7],
  ["silent after one result", 60],
])("where sockets are %s, a watch long-polls, and later returns to a socket", async (fault, lag) => {
  site.fault = fault;
  const seen = follow();
  await pass(100);
  expect(await largestLag(seen, 600)).toBeLessThanOrEqual(lag);
  expect(site.sockets.length).toBeLessThan(10);
  site.fault = null;
  await pass(400_000);
  site.requestTimes.length = 0;
  expect(await largestLag(seen, 60)).toBe(0);
  expect(site.requestTimes).toEqual([]);
});

test.each([
  ["sockets", true],
  ["long polls", false],
])("after a deployment, watchers on %s return spread over seconds", async (_, hasSockets) => {
  site.hasSockets = hasSockets;
  for (let watcher = 0; watcher < 100; watcher++) follow();
  await pass(20_000);
  site.requestTimes.length = 0;
  const deployedAt = Date.now();
  site.deploy();
  await pass(5_500);
  expect(site.requestTimes).toHaveLength(100);
  const bySecond = Map.groupBy(site.requestTimes, (time) => Math.floor((time - deployedAt) / 1_000));
  expect(Math.max(...Array.from(bySecond.values(), ({ length }) => length))).toBeLessThan(50);
});

test("each socket carries the token of its moment", async () => {
  let token = "a";
  follow({ token: async () => token });
  await pass(10_000);
  token = "b";
  site.deploy();
  await pass(6_000);
  expect(site.sockets.map(({ protocols }) => protocols[1])).toEqual([
    "raft-lite.token.61",
    "raft-lite.token.62",
  ]);
});
