import type { Socket } from "node:net";
import { connect } from "node:net";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { FastPathRequest } from "../../../../ec2-node/http/fast-path-request.ts";
import { RaftLiteError } from "../../../../shared/errors.ts";
import { del } from "../../../shared/store/support.ts";
import { POLLING } from "../../../support/until.ts";
import type { Setup } from "./support.ts";
import { Reader, serve } from "./support.ts";

const [FIRST, SECOND] = ["a".repeat(32), "b".repeat(32)];
const LARGE = 700_000;

/** Lets the test run the streams' check of every second. */
function fakeChecks(): (count: number) => void {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
  onTestFinished(() => void vi.useRealTimers());
  return (count) => void vi.advanceTimersByTime(count * 1000);
}

class StrongRef {
  readonly deref: () => object;
  constructor(target: object) {
    this.deref = () => target;
  }
}

const turn = () => new Promise(setImmediate);

describe.each([
  ["the fast path", true],
  ["node:http", false],
])("a watch stream served by %s", (_name, hasFastPath) => {
  const open = (setup: Setup = {}) => serve({ hasFastPath, ...setup });

  test("has a line for the present state, and one for each later state", async () => {
    const { solo, server, ask, set, requests } = await open();
    const reader = ask("%C3%A4?stream");
    await reader.reaches(2);
    expect(requests[0] instanceof FastPathRequest).toBe(hasFastPath);
    expect(reader.head).toMatch(/^http\/1\.1 200 .*content-type: application\/x-ndjson\r\n/s);
    for (const header of ["cache-control: no-store", "x-accel-buffering: no", "x-consul-index: 2"])
      expect(reader.head).toContain(header);
    set("other", "v");
    set("ä", "one");
    await reader.reaches(4);
    const [row] = (await (await fetch(`${server.url}/v1/kv/ä`)).json()) as unknown[];
    solo.bench.operations([del("", { recurse: true })]);
    await reader.reaches(5);
    expect(reader.lines).toEqual([
      { Index: 2, KV: null },
      { Index: 4, KV: row },
      { Index: 5, KV: null },
    ]);
  });

  test("begins with the store's index, also where the key's line is shared", async () => {
    const { ask, set } = await open();
    await ask("x?stream").reaches(2);
    for (let count = 0; count < 100; count++) set("other", String(count));
    const later = ask("x?stream");
    await later.reaches(102);
    expect(later.lines).toMatchObject([{ Index: 102, KV: { ModifyIndex: 2 } }]);
  });

  test("begins with a linearizable read, and reports its failure as any read does", async () => {
    const { solo, ask } = await open();
    solo.beforeRead = () => void solo.bench.command("SET x=2");
    const reader = ask("x?stream");
    await reader.reaches(3);
    expect(reader.values).toEqual(["2"]);
    solo.beforeRead = () => Promise.reject(new RaftLiteError("no-leader", "no leader", { status: 503 }));
    expect(await ask("x?stream").status()).toBe(503);
    await ask("x?stream&stale").reaches(3);
  });

  test("skips states of a busy key, never goes back, and reaches the newest at every watcher", async () => {
    const { ask, set, solo, waiting } = await open({ maxWaits: 200 });
    const readers = Array.from({ length: 150 }, () => ask("x?stream"));
    await waiting(150);
    // A garbage collection would drop the shared line, and cause one more read.
    vi.stubGlobal("WeakRef", StrongRef);
    onTestFinished(() => void vi.unstubAllGlobals());
    const get = vi.spyOn(solo.bench.store, "get");
    for (let value = 2; value <= 30; value++) {
      set("x", String(value));
      if (value % 3 === 0) await turn();
    }
    for (const reader of readers) {
      await reader.reaches(31);
      const values = reader.values.map(Number);
      expect(values).toEqual([...new Set(values)].sort((a, b) => a - b));
    }
    expect(get.mock.calls.length).toBeLessThanOrEqual(10);
  });

  test.each(["leader-change", "stopping"] as const)(
    "ends at a %s, and its connection serves on",
    async (end) => {
      const { solo, ask } = await open();
      const reader = ask("x?stream");
      await reader.reaches(2);
      solo.waits.endAll(end);
      await reader.completes();
      reader.get("x?raw");
      await expect.poll(() => reader.rest, POLLING).toMatch(/^HTTP\/1\.1 200 .*\r\n\r\n1/s);
    },
  );

  test("ends when the node fails", async () => {
    const { solo, ask } = await open();
    const reader = ask("x?stream");
    await reader.reaches(2);
    solo.waits.rejectAll(new RaftLiteError("failed", "the disk is gone"));
    await reader.completes();
  });

  test("ends when nothing has changed for its own ?wait, by default 30 s", async () => {
    const { solo, ask, set } = await open();
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    onTestFinished(() => void vi.useRealTimers());
    const readers = [ask("x?stream&wait=10s"), ask("x?stream")];
    const untilLines = async (count: number) => {
      while (readers.some(({ lines }) => lines.length < count)) await turn();
    };
    const openAfter = (ms: number) => {
      vi.advanceTimersByTime(ms);
      return solo.waits.count;
    };
    await untilLines(1);
    expect(openAfter(9_999)).toBe(2);
    set("x", "2");
    await untilLines(2);
    expect(openAfter(9_999)).toBe(2);
    set("other", "v");
    expect([openAfter(1), openAfter(19_999), openAfter(1)]).toEqual([1, 1, 0]);
    vi.useRealTimers();
    for (const reader of readers) await reader.completes();
  });

  test.each([
    ["is withdrawn", `app ${SECOND} read:x\n`],
    ["loses the key", `app ${FIRST} read:y\nnew ${SECOND} read:x\n`],
  ])("ends when its token %s, with or without a change", async (_how, after) => {
    const check = fakeChecks();
    let tokens = `app ${FIRST} read:x\nnew ${SECOND} read:x\n`;
    const { ask, set } = await open({ handlerOptions: { token: () => tokens } });
    const changed = ask("x?stream", `authorization: Bearer ${FIRST}\r\n`);
    const quiet = ask(`x2?stream&token=${FIRST}`);
    const kept = ask(`x?stream&token=${SECOND}`);
    for (const reader of [changed, quiet, kept]) await reader.reaches(2);
    expect([await ask("x?stream").status(), await ask(`y?stream&token=${SECOND}`).status()]).toEqual([
      401, 403,
    ]);
    tokens = after;
    set("x", "2");
    await changed.completes();
    expect(changed.values).toEqual(["1"]);
    check(1);
    await quiet.completes();
    await kept.reaches(3);
    expect(kept.isComplete).toBe(false);
  });

  test("has no first line if its token is withdrawn during the linearizable read", async () => {
    let token = FIRST;
    const { solo, ask } = await open({ handlerOptions: { token: () => token } });
    solo.beforeRead = () => {
      token = SECOND;
    };
    expect(await ask(`x?stream&token=${FIRST}`).status()).toBe(401);
    expect(solo.waits.count).toBe(0);
    await ask(`x?stream&token=${SECOND}`).reaches(2);
  });

  describe.each([
    ["closes", (socket: Socket) => socket.destroy()],
    ["resets", (socket: Socket) => socket.resetAndDestroy()],
    ["half-closes", (socket: Socket) => socket.end()],
  ])("whose client %s the connection", (_how, hangUp) => {
    test("counts as one blocking read until then", async () => {
      const { ask, waiting } = await open({ maxWaits: 2 });
      const [first] = [ask("x?stream"), ask("x?stream")];
      await waiting(2);
      expect([await ask("x?stream").status(), await ask("x?index=2").status()]).toEqual([429, 429]);
      hangUp(first.socket);
      await waiting(1);
      await ask("x?stream").reaches(2);
    });

    test("before the first line holds nothing", async () => {
      const { solo, ask, requests } = await open();
      const read = Promise.withResolvers<void>();
      solo.beforeRead = () => read.promise;
      const { socket } = ask("x?stream");
      await expect.poll(() => requests.length, POLLING).toBe(1);
      const { signal } = requests[0]!;
      hangUp(socket);
      await expect.poll(() => signal?.aborted, POLLING).toBe(true);
      read.resolve();
      await expect.poll(() => [solo.waits.counters.started, solo.waits.count], POLLING).toEqual([1, 0]);
    });
  });

  test("ends after a whole line when its reader falls behind, and holds up no other reader", {
    tags: "long",
  }, async () => {
    const { solo, ask, set } = await open();
    const [slow, quick] = [ask("x?stream"), ask("x?stream")];
    for (const reader of [slow, quick]) await reader.reaches(2);
    slow.socket.pause();
    while (solo.waits.count === 2) {
      expect(solo.bench.last).toBeLessThan(60);
      quick.body = "";
      set("x", String(solo.bench.last).padEnd(LARGE));
      await quick.reaches(solo.bench.last);
    }
    slow.socket.resume();
    await slow.closes();
    expect([slow.isComplete, slow.body.endsWith("\n"), quick.isComplete]).toEqual([true, true, false]);
  });

  test("sends no line for a snapshot that leaves its key as it was", async () => {
    const { solo, ask, set } = await open();
    const reader = ask("x?stream");
    await reader.reaches(2);
    solo.bench.flush();
    solo.bench.store.close();
    await turn();
    solo.bench.store.open(solo.bench.storage, solo.bench.last);
    await turn();
    set("x", "2");
    await reader.reaches(3);
    expect(reader.values).toEqual(["1", "2"]);
  });

  test("sends a state that it could not read while the store was closed", async () => {
    const { solo, ask, set } = await open();
    const reader = ask("x?stream");
    await reader.reaches(2);
    set("x", "2");
    solo.bench.flush();
    solo.bench.store.close();
    await turn();
    solo.bench.store.open(solo.bench.storage, solo.bench.last);
    await reader.reaches(3);
  });

  test.each([
    ["together", true],
    ["later", false],
  ])("is followed by the responses to requests that were pipelined %s", async (_when, isTogether) => {
    const { solo, ask, set } = await open();
    const reader = ask("x?stream");
    if (!isTogether) await reader.reaches(2);
    reader.get("absent");
    await reader.reaches(2);
    set("x", "2");
    await reader.reaches(3);
    solo.waits.endAll("leader-change");
    await expect.poll(() => reader.rest, POLLING).toMatch(/^HTTP\/1\.1 404 /);
  });

  test("releases pipelined streams when their client goes", async () => {
    const { ask, waiting } = await open();
    const { socket } = ask("x?stream").get("x?stream").get("y?stream");
    await expect.poll(() => socket.bytesRead, POLLING).toBeGreaterThan(0);
    socket.destroy();
    await waiting(0);
  });

  test.each([
    ["x?stream&raw", "application/x-ndjson"],
    ["x?stream&recurse", "application/json"],
    ["?stream&keys", "application/json"],
    ["x?stream=false", "application/json"],
    ["x?stream&index=2", "application/x-ndjson"],
    ["x?stream&wait=soon", "application/problem+json"],
    ["?stream", "application/problem+json"],
  ])("%s is answered at once with %s", async (target, type) => {
    const reader = (await open()).ask(target);
    await reader.status();
    expect(reader.head).toContain(`content-type: ${type}\r\n`);
  });
});

test("HEAD has a stream's headers, and does not wait", async () => {
  const { solo, server } = await serve();
  const { status, headers } = await fetch(`${server.url}/v1/kv/x?stream`, { method: "HEAD" });
  expect([status, headers.get("content-type")]).toEqual([200, "application/x-ndjson"]);
  expect(solo.waits.counters.started).toBe(0);
});

test("a stream over HTTP/1.0 has no chunks, and ends with its connection", async () => {
  const { server } = await serve();
  const reader = new Reader(connect(server.port, "127.0.0.1"));
  reader.socket.write("GET /v1/kv/absent?stream&wait=0 HTTP/1.0\r\n\r\n");
  await reader.closes();
  expect(reader.rest).toBe('{"Index":2,"KV":null}\n');
});

test("an allowed page of another site can read a stream", async () => {
  const { ask } = await serve({ handlerOptions: { pages: { allowOrigins: ["https://shop.example"] } } });
  const reader = ask("x?stream", "origin: https://shop.example\r\n");
  await reader.reaches(2);
  expect(reader.head).toContain("access-control-allow-origin: https://shop.example");
});
