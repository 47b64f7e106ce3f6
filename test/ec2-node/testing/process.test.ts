import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, test } from "vitest";

const ENTRY = JSON.stringify(new URL("../../../exports/testing.ts", import.meta.url));
const IMPORT = `const { createTestStore } = await import(${ENTRY});`;

/** Runs a program that must exit by itself, and returns the JSON that it printed. */
async function run<Output>(program: string): Promise<Output> {
  const flags = ["--expose-gc", "--input-type=module", "--eval", program];
  const { stdout } = await promisify(execFile)(process.execPath, flags, { timeout: 110_000 });
  return JSON.parse(stdout) as Output;
}

const LONG = { tags: "long", timeout: 120_000 };

test("a store works if all timers were frozen before the import", LONG, async () => {
  const output = await run(`
    const timers = process.getBuiltinModule("node:timers");
    for (const owner of [globalThis, timers, timers.promises])
      for (const name of ["setTimeout", "setInterval", "setImmediate"]) owner[name] = () => {};
    process.getBuiltinModule("node:module").syncBuiltinESMExports();
    globalThis.queueMicrotask = process.nextTick = () => {};
    performance.now = () => 0;
    process.hrtime.bigint = () => 0n;
    Date.now = () => 1_700_000_000_001;
    ${IMPORT}
    const store = await createTestStore();
    const client = store.createClient();
    for (let at = 0; at < 200; at++) await client.put("k" + at, "v".repeat(5000), { expireInMs: 1000 });
    const before = await client.list("");
    await store.advance(1000);
    await store.revoke(await client.lock("job"));
    const after = await client.list("");
    await store.close();
    console.log([before.length, after.length]);`);
  expect(output).toEqual([200, 0]);
});

test("a store works with another realm's byte classes, as in Vitest's jsdom environment", LONG, async () => {
  const output = await run(`
    const { runInNewContext } = process.getBuiltinModule("node:vm");
    Object.assign(globalThis, runInNewContext("({ ArrayBuffer, Uint8Array })"));
    ${IMPORT}
    const store = await createTestStore();
    const client = store.createClient();
    await client.put("old", "v");
    // An idle node drops its caches, and then reads values from SQLite.
    await new Promise((resolve) => setTimeout(resolve, 2500));
    await client.put("buffer", Buffer.from("a"), { expireInMs: 60_000 });
    await client.update("encoded", () => new TextEncoder().encode("b"));
    await client.command("SET text=c");
    const texts = [];
    for (const key of ["old", "buffer", "encoded", "text"]) texts.push((await client.get(key)).text());
    console.log(JSON.stringify(texts));
    await store.close();`);
  expect(output).toEqual(["v", "a", "b", "c"]);
});

test("an open store has no port, and does not keep the process alive", LONG, async () => {
  const resources = await run(`${IMPORT}
    await (await createTestStore()).createClient().put("k", "", { expireInMs: 3_600_000 });
    await new Promise((resolve) => setTimeout(resolve, 1));
    setImmediate(() => console.log(JSON.stringify(process.getActiveResourcesInfo())));`);
  expect(String(resources)).not.toMatch(/TCP|Timeout/);
});

test("500 stores start in under 30 ms of CPU time each, and leave nothing behind", LONG, async () => {
  const output = await run<{ startMs: number; grownBytes: number; resources: string[] }>(`${IMPORT}
    let startUs = 0;
    async function memoryAfter(stores) {
      for (let at = 0; at < stores; at++) {
        const before = process.cpuUsage();
        const store = await createTestStore();
        const { user, system } = process.cpuUsage(before);
        startUs += user + system;
        await store.createClient().lock("never-released");
        await store.close();
      }
      await new Promise(setImmediate);
      // V8 frees array buffers in the background after a collection, and the next collection waits for that.
      gc();
      gc();
      const { heapUsed, arrayBuffers } = process.memoryUsage();
      // Leave out compiled code, which grows by megabytes until V8 has optimized all that is hot.
      const spaces = process.getBuiltinModule("node:v8").getHeapSpaceStatistics();
      const code = spaces.filter(({ space_name }) => /^(code|trusted)_/.test(space_name));
      return code.reduce((bytes, space) => bytes - space.space_used_size, heapUsed + arrayBuffers);
    }
    const warm = await memoryAfter(150);
    const grownBytes = (await memoryAfter(350)) - warm;
    console.log(JSON.stringify({ startMs: startUs / 1000 / 500, grownBytes, resources: process.getActiveResourcesInfo() }));`);
  expect(output.startMs).toBeLessThan(30);
  expect(output.grownBytes).toBeLessThan(1_500_000);
  expect(output.resources).not.toContain("Timeout");
});
