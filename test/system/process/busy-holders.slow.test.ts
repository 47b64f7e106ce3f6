import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect } from "vitest";
import { test } from "../../support/process/sandbox-test.ts";
import { DEFAULT_TIMING } from "../../support/process/timings.ts";
import { wired } from "../../support/process/wires.ts";

interface Turn {
  readonly token: number;
  readonly acquiredAt: number;
  /** The last time at which the holder believed that it held the lock. */
  readonly heldAt: number;
  readonly isLost: boolean;
}

/** Runs a process that takes a 2 s lock once for each list of slices, and blocks its event loop for each slice. */
async function hold(entry: string, nodes: string[], name: string, turns: number[][]): Promise<Turn[]> {
  const program = `
    import { createClient } from "${new URL(`../../../exports/${entry}.ts`, import.meta.url)}";
    const client = createClient({ nodes: ${JSON.stringify(nodes)} });
    // All processes of a machine share this clock.
    const now = () => Number(process.hrtime.bigint() / 1000n);
    const turns = [];
    for (const slices of ${JSON.stringify(turns)}) {
      const lock = await client.lock("${name}", { ttlMs: 2000, lockDelayMs: 0 });
      const turn = { token: lock.token, acquiredAt: now(), heldAt: 0, isLost: false };
      const check = (at = now()) => (lock.lost.aborted ? (turn.isLost = true) : (turn.heldAt = at));
      check();
      for (const ms of slices) {
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
        check();
        await new Promise(setImmediate);
        check();
      }
      turns.push(turn);
      await lock.release();
    }
    console.log(JSON.stringify(turns));`;
  const args = ["--input-type=module", "-e", program];
  return JSON.parse((await promisify(execFile)(process.execPath, args, { timeout: 110_000 })).stdout);
}

test("a holder that works in slices of 0.35 s keeps a lock of 2 s", async ({ sandbox }) => {
  const { cluster, start } = await wired(sandbox, "ABC", DEFAULT_TIMING);
  await start();
  await cluster.leader();
  const nodes = cluster.nodes.map(({ url }) => url);
  const holders = ["client", "client-node"].map((entry) => hold(entry, nodes, entry, [Array(40).fill(350)]));
  expect((await Promise.all(holders)).flat().map(({ isLost }) => isLost)).toEqual([false, false]);
});

test("locks of 2 s never overlap while their holders block the event loop", async ({ sandbox }) => {
  const { cluster, start } = await wired(sandbox, "ABC", DEFAULT_TIMING);
  await start();
  await cluster.leader();
  const nodes = cluster.nodes.map(({ url }) => url);
  // The first turn of each holder ends with a slice that outlasts its session.
  const slices = (maxMs: number) => Array.from({ length: 4 }, () => Math.ceil(maxMs * Math.random()));
  const holders = ["client", "client-node", "client-node"].map((entry) =>
    hold(entry, nodes, "job", [[...slices(400), 4_500, 1], slices(2_200), slices(1_200), slices(700)]),
  );
  const turns = (await Promise.all(holders)).flat().sort((a, b) => a.token - b.token);
  const overlaps = turns.filter(({ heldAt }, at) =>
    turns.slice(at + 1).some((later) => later.acquiredAt < heldAt),
  );
  expect(overlaps).toEqual([]);
  expect(new Set(turns.map(({ token }) => token)).size).toBe(12);
  expect(turns.filter(({ isLost }) => isLost).length).toBeGreaterThanOrEqual(3);
});
