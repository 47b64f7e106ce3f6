import type { Address } from "../compare/discovery/registry.ts";
import { openRegistry } from "../compare/discovery/registry.ts";
import { answerCalls } from "../support/child.ts";

const CALLERS = 32;
/** An etcd3 client creates one watch at a time, so a single client would be far slower. */
const ETCD_CLIENTS = 10;

export const watcher = {
  /** Opens watches of distinct keys, and resolves with the milliseconds that this took. */
  async open(address: Address, count: number): Promise<number> {
    const length = address.checkout === null ? ETCD_CLIENTS : 1;
    const clients = await Promise.all(Array.from({ length }, () => openRegistry(address)));
    const numbers = Array(count).keys();
    const startedAt = performance.now();
    const callers = Array.from({ length: CALLERS }, async () => {
      for (const number of numbers) await clients[number % length]!.watch(`watched/${number}`);
    });
    await Promise.all(callers);
    return performance.now() - startedAt;
  },
};
answerCalls(watcher);
