import { expect, test } from "vitest";
import { contended } from "./queue-support.ts";

/** Each cost limit in this file is the measured cost plus 5 %. Code changes must stay within these limits. */

const WARM_UP = 48;
const TURNS = 120;

test.each([
  { contenders: 1, requests: 6.3, entries: 4.2 },
  { contenders: 2, requests: 5.38, entries: 2.23 },
  { contenders: 16, requests: 3.42, entries: 2.23 },
])(
  "one lock cycle among $contenders contenders costs at most $requests requests and $entries log entries",
  async (ceiling) => {
    const { contender, get, counts, entries } = await contended(["A", "B", "C"]);
    const turns: { requests: number; entries: number }[] = [];
    async function loop(): Promise<void> {
      const { client } = contender();
      while (turns.length <= WARM_UP + TURNS) {
        const lock = await client.lock("job");
        turns.push({ requests: counts.requests, entries: entries() });
        await lock.release();
      }
    }
    await get(Promise.all(Array.from({ length: ceiling.contenders }, loop)));
    for (const cost of ["requests", "entries"] as const) {
      const each = (turns[WARM_UP + TURNS]![cost] - turns[WARM_UP]![cost]) / TURNS;
      expect.soft(each, cost).toBeLessThanOrEqual(ceiling[cost]);
    }
  },
);
