import { describe, expect, onTestFinished, test, vi } from "vitest";
import { nodeHttpHost } from "../../../../ec2-node/http/http-host.ts";
import { listen } from "../../../../ec2-node/http/server.ts";
import { UnreadAnswers } from "../../../../ec2-node/http/unread-answers.ts";
import { createHandler } from "../../../../shared/http/handler.ts";
import type { HandlerOptions } from "../../../../shared/http/handler-options.ts";
import { CLUSTER_VERSION_WITH_TRIMMING } from "../../../../shared/raft/cluster-version.ts";
import { batchesOf, countReads, hashedIds } from "../../store/lists/support.ts";
import { del, put } from "../../store/support.ts";
import type { Row } from "./support.ts";
import { SoloNode } from "./support.ts";

/** Creates a node with `count` keys under `p/`, written in pseudo-random order. */
function nodeWith(count: number, valueBytes: number, options: HandlerOptions = {}, perBatch = 500) {
  const solo = new SoloNode({}, 1000);
  const bench = solo.bench.atClusterVersion(CLUSTER_VERSION_WITH_TRIMMING);
  const keys = hashedIds(count).map((id) => `p/${id}`);
  const value = new Uint8Array(valueBytes);
  for (const batch of batchesOf(keys, perBatch)) bench.operations(batch.map((key) => put(key, value)));
  bench.flush();
  const handler = createHandler(solo.api, bench.store, options);
  const get = (path: string, headers: Record<string, string> = {}) =>
    handler(new Request(`http://node.test/v1/kv/${path}`, { headers }));
  const untilWaiting = (waiting: number) =>
    expect.poll(() => solo.waits.count, { interval: 5, timeout: 20_000 }).toBe(waiting);
  return {
    solo,
    bench,
    keys: keys.toSorted(),
    handler,
    get,
    untilWaiting,
    read: countReads(bench.storage.sql),
  };
}

/** Calls `task` in every turn of the event loop, until the test ends. */
function inEachTurn(task: () => void): void {
  let next = setImmediate(function run() {
    task();
    next = setImmediate(run);
  });
  onTestFinished(() => clearImmediate(next));
}

const indexOf = ({ headers }: Response) => Number(headers.get("x-consul-index"));

async function piecesOf({ body }: Response): Promise<Uint8Array[]> {
  const pieces: Uint8Array[] = [];
  for await (const piece of body!) pieces.push(piece);
  return pieces;
}

const parsed = <Item = Row>(pieces: readonly Uint8Array[]) =>
  JSON.parse(Buffer.concat(pieces).toString()) as Item[];

describe("watchers of one prefix share one scan", () => {
  test.each([
    ["recurse", 400],
    ["recurse", 3000],
    ["keys", 12_000],
  ])("watchers of one prefix share one scan for ?%s of %i keys", { tags: "long" }, async (form, count) => {
    const { bench, get, untilWaiting, read } = nodeWith(count, 100);
    const replies = Array.from({ length: 30 }, () => get(`p/?${form}&index=${bench.last}`));
    await untilWaiting(30);
    bench.operations([put("p/new", "v")]);
    read.keyRows = 0;
    const bodies = await Promise.all(replies.map(async (reply) => piecesOf(await reply)));
    expect(read.keyRows).toBeLessThan(2.2 * count);
    expect(parsed(bodies[0]!)).toHaveLength(count + 1);
    expect(new Set(bodies.map((pieces) => Buffer.concat(pieces).toString())).size).toBe(1);
    // All responses share the same chunk instances, which shows that the long list was encoded only once.
    if (count > 400) expect(new Set(bodies.flat()).size).toBe(bodies[0]!.length);
  });

  test("watchers share one scan per prefix and format while the prefix keeps changing", {
    tags: "long",
  }, async () => {
    const { bench, get, untilWaiting } = nodeWith(1500, 100);
    const paths = ["p/?recurse", "p/?keys", "p?recurse"];
    const replies = Array.from({ length: 150 }, (_, at) => get(`${paths[at % 3]}&index=${bench.last}`));
    await untilWaiting(150);
    const opened = vi.spyOn(bench.store, "openList");
    const change = () => bench.operations([put(`p/later ${bench.last + 1}`, "v")]);
    change();
    const firstChange = bench.last;
    inEachTurn(change);
    for (const reply of await Promise.all(replies)) {
      const later = parsed<Row | string>(await piecesOf(reply)).length - 1500;
      expect(later).toBeGreaterThan(0);
      // The response's index must match the last change that its body contains.
      expect(indexOf(reply)).toBe(firstChange + later - 1);
    }
    expect(opened).toHaveBeenCalledTimes(3);
  });

  test("watchers with different tokens share one scan, and a token without access is refused", async () => {
    const tokens = { all: "a".repeat(30), narrow: "n".repeat(30), other: "o".repeat(30) };
    const token = `all ${tokens.all} all\nnarrow ${tokens.narrow} read:p/\nother ${tokens.other} read:q/\n`;
    const { bench, get, untilWaiting } = nodeWith(1500, 100, { token });
    const opened = vi.spyOn(bench.store, "openList");
    const ask = (bearer: string) =>
      get(`p/?recurse&index=${bench.last}`, { authorization: `Bearer ${bearer}` });
    const replies = [ask(tokens.all), ask(tokens.narrow)];
    await untilWaiting(2);
    bench.operations([put("p/new", "v")]);
    const statuses = (await Promise.all([...replies, ask(tokens.other)])).map(({ status }) => status);
    expect(statuses).toEqual([200, 200, 403]);
    expect(opened).toHaveBeenCalledOnce();
  });

  test.each([2, 40])(
    "a server with a low memory limit serves all watchers of %i different prefixes",
    { tags: "long" },
    async (lists) => {
      const { bench, handler, untilWaiting } = nodeWith(0, 0, { host: nodeHttpHost });
      const prefixes = Array.from({ length: lists }, (_, at) => `${at}/`);
      const large = new Uint8Array(50_000);
      for (const prefix of prefixes) bench.operations([..."abcd"].map((name) => put(prefix + name, large)));
      const unread = new UnreadAnswers({ maxBytes: 1 << 20 });
      const server = await listen({ host: "127.0.0.1", port: 0, handler, hasFastPath: true, unread });
      onTestFinished(() => server.close(0));
      const replies = Array.from({ length: 40 }, async (_, at) => {
        const reply = await fetch(`${server.url}/v1/kv/${prefixes[at % lists]}?recurse&index=${bench.last}`);
        return [reply.status, ((await reply.json()) as Row[]).length];
      });
      await untilWaiting(40);
      bench.operations(prefixes.map((prefix) => put(`${prefix}new`, "v")));
      expect(await Promise.all(replies)).toEqual(Array(40).fill([200, 5]));
    },
  );

  test("a shared list counts once towards the memory limit, so other lists are still served", async () => {
    const { get } = nodeWith(1500, 100, { host: nodeHttpHost });
    const unread = new UnreadAnswers({ maxBytes: 2 << 20 });
    const [other, ...replies] = await Promise.all(Array.from({ length: 40 }, () => get("p/?recurse")));
    const admitted = replies.map((reply) => unread.admit(reply));
    const firstPieces = admitted.map(({ body }) => body!.getReader().read());
    await Promise.race(firstPieces);
    expect(unread.admit(other!).status).toBe(200);
    expect(new Set((await Promise.all(firstPieces)).map(({ value }) => value)).size).toBe(1);
  });
});

test("watchers of one key share one encoded response while other keys change", async () => {
  const { bench, get, untilWaiting } = nodeWith(0, 0);
  bench.operations([put("x", "old")]);
  const replies = Array.from({ length: 60 }, () => get(`x?index=${bench.last}`));
  await untilWaiting(60);
  const found = vi.spyOn(bench.store, "get");
  bench.operations([put("x", "v".repeat(100_000))]);
  inEachTurn(() => bench.operations([put("other", "v")]));
  await Promise.all(replies);
  expect(found).toHaveBeenCalledOnce();
});

test("a list request made after a change does not share a scan that began before the change", async () => {
  const { bench, get } = nodeWith(1500, 100);
  const old = await get("p/?recurse");
  bench.operations([put("p/new", "v")]);
  const newer = await get("p/?recurse");
  expect([indexOf(old), indexOf(newer)]).toEqual([bench.last - 1, bench.last]);
  expect([parsed(await piecesOf(old)).length, parsed(await piecesOf(newer)).length]).toEqual([1500, 1501]);
});

test("slow readers of a shared list delay no other reader, use bounded memory, and still get the same list", {
  tags: "long",
}, async () => {
  const { bench, keys, get, read } = nodeWith(1600, 10_000, {}, 1);
  const [fast, ...slow] = await Promise.all([get("p/?recurse"), get("p/?recurse"), get("p/?recurse")]);
  const whole = await piecesOf(fast);
  bench.operations([...keys.slice(0, 500).map((key) => put(key, "later")), del("p/", { recurse: true })]);
  for (let steps = 0; steps < 10; steps++) bench.compact();
  read.bytes = 0;
  for (const pieces of await Promise.all(slow.map(piecesOf))) {
    expect(Buffer.concat(pieces).equals(Buffer.concat(whole))).toBe(true);
    expect(
      pieces.filter((piece) => whole.includes(piece)).reduce((sum, { length }) => sum + length, 0),
    ).toBeLessThan(8 << 20);
  }
  expect(read.bytes).toBeLessThan(1.1 * 1600 * 10_000);
});

test("a shared list scan is closed when its last reader finishes or disconnects", async () => {
  const { bench, get } = nodeWith(1500, 100);
  const openList = bench.store.openList.bind(bench.store);
  const close = vi.fn();
  vi.spyOn(bench.store, "openList").mockImplementation((prefix) => ({ ...openList(prefix), close }));
  const [reading, leaving] = await Promise.all([get("p/?recurse"), get("p/?recurse")]);
  await piecesOf(reading);
  expect(close).not.toHaveBeenCalled();
  await leaving.body!.cancel();
  expect(close).toHaveBeenCalledOnce();
  await get("p/0?recurse");
  expect((await get("none?recurse")).status).toBe(404);
  expect(close).toHaveBeenCalledTimes(3);
});

test("replacing the store's data aborts a list response for all clients that share it, and the next list is complete", async () => {
  const { bench, get } = nodeWith(3000, 100);
  const replies = await Promise.all([get("p/?recurse"), get("p/?recurse")]);
  bench.store.open(bench.storage, bench.last);
  for (const reply of replies) await expect(piecesOf(reply)).rejects.toMatchObject({ code: "starting" });
  expect(parsed(await piecesOf(await get("p/?recurse")))).toHaveLength(3000);
});

test("?keys reports the index of the last change under the prefix, even of a key that the scan skips", async () => {
  const { bench, get, read } = nodeWith(4000, 0);
  bench.operations([del(`p/${hashedIds(4000)[2000]}`)]);
  const deletedAt = bench.last;
  bench.operations([put("q", "v")]);
  bench.flush();
  read.keyRows = 0;
  const reply = await get("p?keys&separator=/");
  expect([await reply.json(), indexOf(reply)]).toEqual([["p/"], deletedAt]);
  expect(read.keyRows).toBeLessThan(400);
});

describe("a turn of the event loop reads a few megabytes at most", () => {
  test.each([
    ["a list", () => ["p/?recurse"]],
    ["reads of single keys", (keys: readonly string[]) => keys.slice(0, 40)],
    ["lists of one key each", (keys: readonly string[]) => keys.slice(0, 40).map((key) => `${key}?recurse`)],
  ])("one event loop turn reads at most a few megabytes for %s", { tags: "long" }, async (_what, pathsOf) => {
    const { keys, get, read } = nodeWith(400, 45_000, {}, 20);
    let maxBytes = 0;
    const endTurn = () => {
      maxBytes = Math.max(maxBytes, read.bytes);
      read.bytes = 0;
    };
    inEachTurn(endTurn);
    await Promise.all(pathsOf(keys).map(async (path) => piecesOf(await get(path))));
    endTurn();
    expect(maxBytes).toBeGreaterThan(0);
    expect(maxBytes).toBeLessThan(6_000_000);
  });
});
