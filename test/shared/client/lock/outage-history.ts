import { expect } from "vitest";
import { Client } from "../../../../shared/client/client.ts";
import type { Lock } from "../../../../shared/client/lock/held-lock.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { contended } from "./queue-support.ts";
import { breakOff, pause } from "./support.ts";

const TERMS = { ttlMs: 2_000, lockDelayMs: 3_000 };
/** `lost` fires one TTL after the last confirmed renewal was sent, and the session ends 2 × TTL − 1 s after it, at the earliest. */
const PROTECTED_MS = TERMS.ttlMs - 1_000 + TERMS.lockDelayMs;
const MIN_FAULTS = 12;
/** How many takeovers of each kind a history needs: from a lost lock that was released, and from one that was not. */
const MIN_TAKEOVERS = 2;

interface Turn {
  readonly token: number;
  readonly from: number;
  lostAt: number;
  releasedAt: number;
}

/**
 * Runs contenders through outages and partitions of up to three session lifetimes, behind proxies that deliver duplicates even
 * after an outage. Some holders work on after `lost`. Until a holder calls `release`, its successor must wait for the session's
 * end and the lock-delay. With `earlier`, each node restarts with that code or the current one.
 */
export async function checkOutageHistory(
  libraries = [Client, Client, Client],
  earlier?: Machine["code"],
): Promise<void> {
  const { world, contender, counted, crash, remains } = await contended(["A", "B", "C"]);
  const current = world.leader.code;
  const chance = (share: number) => Math.random() < share;
  const turns: Turn[] = [];
  const stop = new AbortController();
  let [holder, cutOff] = [-1, -1];

  async function contend(Library: typeof Client, at: number): Promise<void> {
    const { client, link } = contender(Library);
    link.send = async (request) => {
      const { url, method, headers } = request;
      const body = await request.clone().text();
      if (method === "PUT" && chance(0.1))
        void pause(12_000 * Math.random() ** 2)
          .then(() => counted(new Request(url, { method, headers, body })))
          .catch(() => undefined);
      if (cutOff === at) breakOff();
      const reply = await counted(request);
      return cutOff === at || chance(0.03) ? breakOff() : reply;
    };
    async function hold(lock: Lock): Promise<void> {
      const turn = {
        token: lock.token,
        from: world.now,
        lostAt: Number.POSITIVE_INFINITY,
        releasedAt: Number.POSITIVE_INFINITY,
      };
      turns.push(turn);
      holder = at;
      lock.lost.addEventListener("abort", () => {
        if (lock.lost.reason.code === "lock-lost") turn.lostAt = world.now;
      });
      await pause(chance(0.5) ? 50 * Math.random() : 5_000);
      // These successful requests must free nothing.
      for (let calls = lock.lost.aborted && chance(0.6) ? 15 : 0; calls > 0; calls--)
        await Promise.allSettled([client.get("other", { timeoutMs: 900 }), pause(1_000)]);
      turn.releasedAt = world.now;
      await lock.release();
    }
    while (!stop.signal.aborted) {
      const options = { ...TERMS, timeoutMs: 500 + 20_000 * Math.random() };
      const call = chance(0.4)
        ? client.elect("job", hold, options)
        : client[chance(0.2) ? "tryLock" : "lock"]("job", options).then((lock) =>
            lock ? hold(lock) : pause(100),
          );
      await call.catch((error) => expect(error).toHaveProperty("code"));
    }
  }

  const takeovers = () =>
    turns
      .slice(1)
      .map((next, at) => ({ next, ...turns[at]! }))
      .filter(({ lostAt, next }) => lostAt <= next.from);
  const hasEnough = () =>
    [true, false].every(
      (kind) =>
        takeovers().filter(({ releasedAt, next }) => releasedAt <= next.from === kind).length >=
        MIN_TAKEOVERS,
    );
  const early = () =>
    turns.flatMap((turn, at) =>
      turns
        .slice(at + 1)
        .filter(({ from }) => from < Math.min(turn.releasedAt, turn.lostAt + PROTECTED_MS - 2))
        .map((next) => ({ turn, next })),
    );
  const all = new Waiting(Promise.all(libraries.map(contend)));
  for (let faults = 0; faults < MIN_FAULTS || !hasEnough(); faults++) {
    expect(faults).toBeLessThan(10 * MIN_FAULTS);
    const before = turns.length;
    await world.until(() => turns.length > before, 120_000);
    await world.run(chance(0.3) ? 60 * Math.random() : 2_000 * Math.random());
    const down = chance(0.3) ? [] : world.machines.slice(chance(0.5) ? 0 : 1);
    if (down.length === 0) cutOff = holder;
    down.forEach(crash);
    await world.run(chance(0.5) ? 2_100 : 3_000 + 6_000 * Math.random());
    cutOff = -1;
    for (const machine of down) {
      machine.code = earlier && chance(0.6) ? earlier : current;
      await machine.start();
    }
    expect(early(), "early takeovers").toEqual([]);
  }
  stop.abort();
  await world.answer(all, 120_000);
  expect(early(), "early takeovers").toEqual([]);
  const tokens = turns.map(({ token }) => token);
  expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
  await world.run(20_000);
  expect(await remains()).toEqual([]);
  expect(world.machines.map(({ fatal }) => fatal)).toEqual([null, null, null]);
}
