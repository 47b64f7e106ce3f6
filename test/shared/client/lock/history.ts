import { expect } from "vitest";
import type { Client } from "../../../../shared/client/client.ts";
import type { Lock } from "../../../../shared/client/lock/held-lock.ts";
import type { Send } from "../../../../shared/client/transport/exchange.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { contended, isJoin } from "./queue-support.ts";
import { breakOff, pause } from "./support.ts";

/** Tests the client's lock recipe against three real nodes in virtual time, with faults that `TEST_SEED` determines. */

interface Call {
  readonly startedAt: number;
  /** The time at which a response first confirmed that this `lock` call was in the queue. */
  queuedAt?: number;
  /** The call's sessions. There are several if a session expired, which loses the place in the queue. */
  readonly sessions: Set<string>;
  token?: number;
}

const CONTENDERS = 6;
const TURNS = 60;
const DRAINS = 2;
const DRAIN_TERMS = { ttlMs: 4_000, lockDelayMs: 0 };
/** Outlasts a session without renewals, which ends after 7 s. */
const DRAIN_MS = 12_000;

/**
 * Runs lock contenders and checks their history. Each client version in `libraries` gets one contender. Release 0.3 does
 * not queue, so with mixed versions only the order of queued calls is checked. One more contender is a leader that
 * is told to stop, and drains: it works on after `lost`. It always has the current client, because older ones do not drain.
 */
export async function checkLockHistory(libraries?: readonly (typeof Client)[]): Promise<void> {
  const { world, contender, counted, crash, remains } = await contended(["A", "B", "C"]);
  const calls: Call[] = [];
  const tokens: number[] = [];
  const holders = new Set<Lock>();
  let [drains, isDraining] = [0, false];
  /** The tokens of the turns that began while a leader was draining. */
  const duringDrains: number[] = [];
  const chance = (share: number): boolean => Math.random() < share;

  function faulty(current: () => Call): Send {
    return async (request) => {
      const call = current();
      const body = await request.clone().text();
      const copy = () =>
        counted(new Request(request.url, { method: "PUT", headers: request.headers, body })).catch(
          () => undefined,
        );
      if (isJoin(body)) call.sessions.add(/"Session":"([^"]+)/.exec(body)![1]!);
      if (body !== "" && chance(0.1)) void pause(300 * Math.random()).then(copy);
      if (chance(0.03)) breakOff();
      const reply = await counted(request);
      if (chance(0.03)) breakOff();
      if (isJoin(body) && reply.ok) call.queuedAt ??= world.now;
      return reply;
    };
  }

  function beginTurn(call: Call, lock: Lock): void {
    expect([...holders].filter(({ lost }) => !lost.aborted)).toEqual([]);
    if (isDraining) duringDrains.push(lock.token);
    holders.add(lock);
    tokens.push(lock.token);
    call.token = lock.token;
  }

  async function leadAndDrain(): Promise<void> {
    const { client, link } = contender();
    let call: Call;
    link.send = faulty(() => call);
    while (drains < DRAINS) {
      call = { startedAt: world.now, sessions: new Set() };
      calls.push(call);
      const shutdown = new AbortController();
      const lead = async (lock: Lock): Promise<void> => {
        beginTurn(call, lock);
        await pause(2_000 * Math.random());
        isDraining = !lock.lost.aborted;
        shutdown.abort();
        if (isDraining) drains++;
        await pause(DRAIN_MS);
        isDraining = false;
      };
      await client
        .elect("job", lead, { ...DRAIN_TERMS, signal: shutdown.signal })
        .catch((error) => expect(error).toBe(shutdown.signal.reason));
    }
  }

  /** Runs one contender. After `diesAt` acquisitions it dies, while it waits for or holds the lock. */
  async function contend(at: number, diesAt: number): Promise<void> {
    const { client, link, kill } = contender(libraries?.[at]);
    let call: Call;
    link.send = faulty(() => call);
    while (tokens.length < TURNS) {
      call = { startedAt: world.now, sessions: new Set() };
      calls.push(call);
      const stop = new AbortController();
      const dies = tokens.length >= diesAt;
      const end = (): void => {
        if (dies) kill();
        stop.abort();
      };
      if (dies || chance(0.15)) setTimeout(end, 150 * Math.random());
      const lock = await client.lock("job", { signal: stop.signal }).catch(() => null);
      if (lock !== null) {
        beginTurn(call, lock);
        await pause(20 * Math.random());
        if (!dies) await lock.release();
        // Pause a client that does not queue, or it would win the lock every time.
        if (libraries !== undefined && call.sessions.size === 0) await pause(100);
      }
      if (dies) return;
    }
  }

  const deaths = [TURNS / 3, (2 * TURNS) / 3];
  const all = new Waiting(
    Promise.all([
      leadAndDrain(),
      ...Array.from({ length: libraries?.length ?? CONTENDERS }, (_, at) =>
        contend(at, deaths[at] ?? Number.POSITIVE_INFINITY),
      ),
    ]),
  );
  for (const turns of [0.2, 0.5, 0.8].map((share) => share * TURNS)) {
    await world.until(() => tokens.length >= turns || !all.isPending, 120_000);
    const { leader } = world;
    crash(leader);
    await world.run(1_500);
    await leader.start();
  }
  await world.answer(all, 120_000);

  expect(duringDrains, "turns during a drain").toEqual([]);
  expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
  const served = calls.filter(({ token }) => token !== undefined);
  const ordered = served.flatMap((early) =>
    early.sessions.size === 1
      ? served
          .filter(
            ({ startedAt, sessions }) =>
              (libraries === undefined || sessions.size > 0) && startedAt > (early.queuedAt ?? Number.NaN),
          )
          .map((late) => ({ early, late }))
      : [],
  );
  expect(ordered.length).toBeGreaterThan(TURNS);
  expect(ordered.filter(({ early, late }) => early.token! > late.token!)).toEqual([]);
  await world.until(() => world.leader.store.leaderTimers?.running.size === 0);
  expect(await remains()).toEqual([]);
}

type Copy = () => Promise<Response>;

const REPEATED_ROUNDS = 10;
/** How many of a client's latest writes the proxy may repeat. That reaches back over several turns. */
const REMEMBERED_WRITES = 12;

/**
 * Runs contenders behind proxies that repeat earlier writes of every kind, in any order, and that delay blocking reads. There
 * is no lock-delay, so a copy that wrongly ends a session or frees the lock shows as a second holder at once.
 */
export async function checkHistoryWithLateCopies(): Promise<void> {
  const { world, contender, counted } = await contended();
  const tokens: number[] = [];
  const holders: Lock[] = [];
  const overlaps: number[][] = [];

  async function contend(name: string, at: number): Promise<void> {
    const { client, link } = contender();
    const writes: Copy[] = [];
    let firstRefused: Copy | undefined;
    async function repeat(share: number): Promise<void> {
      const some = writes.slice(-REMEMBERED_WRITES).filter(() => Math.random() < share);
      for (const copy of Math.random() < 0.5 ? some : some.reverse()) await copy();
    }
    link.send = async (request) => {
      const body = await request.clone().text();
      if (!/session\/|"Verb":"(lock|delete|cas)"/.test(request.url + body)) {
        const reply = await counted(request);
        if (request.method === "GET") await pause(200 * Math.random());
        return reply;
      }
      const copy: Copy = () =>
        counted(new Request(request.url, { method: "PUT", headers: request.headers, body }));
      writes.push(copy);
      // A request that is lost here first arrives as a copy, after its retry.
      if (Math.random() < 0.03) breakOff();
      const reply = await counted(request);
      // A refused write has not had its effect yet, so its copies can do the most harm. They come most often.
      if (Math.random() < 0.8) await firstRefused?.();
      if (reply.status === 409) firstRefused ??= copy;
      await repeat(0.1);
      return reply;
    };
    async function hold(lock: Lock): Promise<void> {
      for (const { name: held, lost, token } of holders)
        if (held === name && !lost.aborted) overlaps.push([token, lock.token]);
      holders.push(lock);
      tokens.push(lock.token);
      await repeat(0.7);
      await pause(300 * Math.random());
      await lock.release();
    }
    for (let turn = 0; turn < 4; turn++) {
      const options = { lockDelayMs: 0 };
      if (at === 2) await client.elect(name, hold, options);
      else
        await hold(
          (turn === 0 && (await client.tryLock(name, options))) || (await client.lock(name, options)),
        );
    }
  }

  for (let round = 0; round < REPEATED_ROUNDS; round++) {
    const contenders = Array.from({ length: 3 }, (_, at) => contend(`job${round}`, at));
    await world.answer(new Waiting(Promise.all(contenders)), 600_000);
  }
  expect(overlaps).toEqual([]);
  expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
}
