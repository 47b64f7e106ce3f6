import { expect, test } from "vitest";
import { Client } from "../../../shared/client/client.ts";
import { ClientError } from "../../../shared/client/errors.ts";
import type { Send } from "../../../shared/client/transport/exchange.ts";
import { Waiting } from "../../support/virtual/waiting.ts";
import { breakOff, pause, twoClients } from "./lock/support.ts";

/** Races of several clients, while nodes crash and a proxy loses and repeats requests. `TEST_SEED` seeds `Math.random`. */

const chance = (share: number): boolean => Math.random() < share;
const anyOf = <Item>(items: readonly Item[]): Item => items[Math.floor(Math.random() * items.length)]!;

async function stage() {
  const { world, nodes, send, get, wall } = await twoClients(["A", "B", "C"]);
  wall.aheadMs = world.leader.node.lastEntryTime - world.now;
  const fetch: Send = async (request) => {
    await pause(5 * Math.random());
    if (chance(0.03)) breakOff();
    if (request.method !== "GET" && chance(0.1)) await send(request.clone());
    const reply = await send(request);
    return chance(0.05) ? breakOff() : reply;
  };
  return {
    get,
    observer: new Client({ nodes, fetch: send, timeoutMs: 30_000 }),
    racers: Array.from({ length: 4 }, () => new Client({ nodes, fetch })),
    /** Runs `race`, and often crashes the leader, another node or all nodes in its middle. */
    async throughCrash<Result>(race: Promise<Result>): Promise<Result> {
      const waiting = new Waiting(race);
      await world.run(20 * Math.random());
      const victims = anyOf([[], [], world.leaders, [anyOf(world.machines)], world.machines]);
      for (const machine of victims) machine.crash();
      if (victims.length > 0) await world.run(800 * Math.random());
      for (const machine of victims) await machine.start();
      return await world.answer(waiting, 120_000);
    },
  };
}

type GuardedWrite = (client: Client, key: string, cas: number, timeoutMs: number) => Promise<{ ok: boolean }>;

const PUTS: readonly GuardedWrite[] = [
  (client, key, cas, timeoutMs) => client.put(key, "won", { cas, timeoutMs }),
  (client, key, cas, timeoutMs) => client.batch([{ put: key, value: "won", cas }], { timeoutMs }),
  (client, key, index, timeoutMs) => client.txn([{ verb: "cas", key, value: "won", index }], { timeoutMs }),
];
const DELETES: readonly GuardedWrite[] = [
  (client, key, cas, timeoutMs) => client.delete(key, { cas, timeoutMs }),
  (client, key, cas, timeoutMs) => client.batch([{ delete: key, cas }, { delete: "none" }], { timeoutMs }),
  (client, key, cas, timeoutMs) =>
    client.batch(
      [
        { put: "done", value: key },
        { delete: key, cas },
      ],
      { atomic: true, timeoutMs },
    ),
  (client, key, index, timeoutMs) => client.txn([{ verb: "delete-cas", key, index }], { timeoutMs }),
];

test("at most one guarded write wins a race, and exactly one if no outcome is unknown", {
  tags: "long",
}, async () => {
  const { get, observer, racers, throughCrash } = await stage();
  const rounds = { settled: 0, unsettled: 0 };
  for (let round = 0; round < 60; round++) {
    const key = `jobs/${round}`;
    const cas = chance(0.2) ? 0 : (await get(observer.put(key, "open"))).modifyIndex;
    const forms = cas === 0 ? PUTS : anyOf([DELETES, [...PUTS, ...DELETES]]);
    const outcomes = await throughCrash(
      Promise.all(
        // The first racer outlasts the outage. The others may give up in its middle.
        racers.map((client, at) =>
          anyOf(forms)(client, key, cas, at > 0 && chance(0.2) ? 30 : 30_000).then(
            ({ ok }) => (ok ? "won" : "lost"),
            (error: ClientError) => error.outcome,
          ),
        ),
      ),
    );
    const winners = outcomes.filter((outcome) => outcome === "won").length;
    const isSettled = outcomes.every((outcome) => ["won", "lost", "none"].includes(outcome));
    expect(isSettled ? [1] : [0, 1], `${key}: ${outcomes}`).toContain(winners);
    rounds[isSettled ? "settled" : "unsettled"]++;
  }
  expect(rounds.settled).toBeGreaterThan(20);
  expect(rounds.unsettled).toBeGreaterThan(0);
});

test("no call of the lock API changes a key that holds data", { tags: "long" }, async () => {
  const { get, observer, racers, throughCrash } = await stage();
  const counts = { held: 0, refused: 0 };
  const options = { ttlMs: 2_000, lockDelayMs: 0, timeoutMs: 8_000 };
  const work = async (): Promise<void> => {
    counts.held++;
    await pause(10 * Math.random());
  };
  async function contend(client: Client, name: string): Promise<void> {
    try {
      for (let turn = 0; turn < 3; turn++) {
        const method = anyOf(["lock", "tryLock", "elect"] as const);
        const lock = await (method === "elect"
          ? client.elect(name, work, options)
          : client[method](name, options));
        if (lock) await work().then(lock.release);
      }
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      if (error.code === "not-a-lock") counts.refused++;
    }
  }
  /** Replaces whatever is under the name, and returns the index of the data. */
  async function store(key: string): Promise<number> {
    await pause(chance(0.2) ? 0 : 150 * Math.random());
    const { results } = await observer.batch([{ delete: key }, { put: key, value: "data" }]);
    return results[1]!.modifyIndex;
  }
  const stored = new Map<string, number>();
  for (let round = 0; round < 25; round++) {
    const name = `orders/${round}`;
    const [index] = await throughCrash(
      Promise.all([store(name), ...racers.map((one) => contend(one, name))]),
    );
    stored.set(name, index);
  }
  // By now every session that was left behind has ended.
  await get(pause(6_000));
  const entries = await get(observer.list("orders/"));
  expect(new Map(entries.map(({ key, modifyIndex }) => [key, modifyIndex]))).toEqual(stored);
  expect(Math.min(counts.held, counts.refused)).toBeGreaterThan(10);
});
