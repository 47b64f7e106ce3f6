import { setTimeout as sleep } from "node:timers/promises";
import type { Address } from "../compare/discovery/registry.ts";
import { answerCalls } from "../support/child.ts";
import { openClient, TTL_MS } from "./clients.ts";

/** The program that holds locks and makes small calls while the other one loads data. */

const LOCKS = 10;
const RENEWAL_PERIOD_MS = TTL_MS / 3;
const PAUSE_MS = 100;
/** The default of Raft Lite's client. */
const TIMEOUT_MS = 10_000;

const lost = new Set<number>();
let loops: Promise<[getMs: number, putMs: number]>;
let isOver = false;

/** Repeats `call` until the end, and resolves with its longest wait. The wait of a failed call lasts until one succeeds. */
async function slowestOf(call: () => Promise<unknown>): Promise<number> {
  let slowestMs = 0;
  for (let since = performance.now(); !isOver;) {
    const succeeded = await call().then(
      () => true,
      () => false,
    );
    slowestMs = Math.max(slowestMs, performance.now() - since);
    await sleep(PAUSE_MS);
    if (succeeded) since = performance.now();
  }
  return slowestMs;
}

export const bystander = {
  async start(address: Address): Promise<void> {
    const client = await openClient(address, TIMEOUT_MS);
    // The locks are spread over a renewal period, so that the result does not depend on when the load begins.
    for (let at = 0; at < LOCKS; at++) {
      await client.hold(`locks/${at}`, () => lost.add(at));
      await sleep(RENEWAL_PERIOD_MS / LOCKS);
    }
    let puts = 0;
    const put = () => client.put("small", String(puts++));
    const get = () => client.get("small");
    await put();
    await get();
    loops = Promise.all([slowestOf(get), slowestOf(put)]);
  },
  async stop(): Promise<{ locks: number; lost: number; getMs: number; putMs: number }> {
    isOver = true;
    const [getMs, putMs] = await loops;
    return { locks: LOCKS, lost: lost.size, getMs, putMs };
  },
};
answerCalls(bystander);
