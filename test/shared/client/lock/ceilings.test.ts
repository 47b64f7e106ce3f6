import { expect, test } from "vitest";
import { contended } from "./queue-support.ts";
import { pause } from "./support.ts";

/** Each cost limit in this file is the measured cost plus 5 %. Code changes must stay within these limits. */

const WARM_UP = 48;
const TURNS = 120;

test.each([
  { contenders: 1, requests: 2.1, entries: 4.2 },
  { contenders: 2, requests: 5.38, entries: 2.23 },
  { contenders: 16, requests: 3.36, entries: 2.23 },
])(
  "one lock cycle among $contenders contenders costs at most $requests requests and $entries log entries",
  { tags: "long" },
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

test.each([
  { contenders: 3, commits: 2.1, requests: 4.34 },
  { contenders: 6, commits: 1.19, requests: 3.61 },
  { contenders: 16, commits: 1.19, requests: 3.36 },
])(
  "among $contenders contenders that hold the lock for 1 ms, a cycle costs at most $commits commits and $requests requests",
  { tags: "long" },
  async (ceiling) => {
    const { world, contender, get, counts } = await contended(["A", "B", "C"]);
    const turns: { client: unknown; requests: number; commits: number }[] = [];
    async function loop(): Promise<void> {
      const { client } = contender();
      while (turns.length <= WARM_UP + TURNS) {
        const lock = await client.lock("job");
        const commits = world.leader.counted.filter(({ step }) => step === "committed").length;
        turns.push({ client, requests: counts.requests, commits });
        await pause(1);
        await lock.release();
      }
    }
    await get(Promise.all(Array.from({ length: ceiling.contenders }, loop)));
    const order = turns.slice(WARM_UP, WARM_UP + TURNS).map(({ client }) => client);
    expect(order.every((client, at) => client === order[at % ceiling.contenders])).toBe(true);
    for (const cost of ["requests", "commits"] as const) {
      const each = (turns[WARM_UP + TURNS]![cost] - turns[WARM_UP]![cost]) / TURNS;
      expect.soft(each, cost).toBeLessThanOrEqual(ceiling[cost]);
    }
  },
);
