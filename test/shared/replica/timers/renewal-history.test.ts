import { expect, test } from "vitest";
import type { Command } from "../../../../shared/replica/state-machine/command.ts";
import { randomFrom } from "../../../support/random.ts";
import { seeds } from "../../../support/seed.ts";
import { REQUEST } from "../../../support/virtual/locks.ts";
import { cluster } from "../../../support/virtual/world.ts";
import { acquire, create, destroy, sessionId, step, transaction } from "../../store/locks/commands.ts";

/**
 * Holders that trust every acknowledged renewal for one TTL, as Consul's clients do. The client library would hide a wrong
 * acknowledgment, because it gives a lock up before its session can expire.
 */

const TTL_MS = 2_000;
/** When the leader proposes the expiry of a session with that TTL. */
const EXPIRES_AFTER_MS = 3_000;
const LOCKS = 6;
const LARGE = transaction(step("set", "large", { value: new Uint8Array(20_000) }));

interface Turn {
  readonly key: string;
  readonly session: string;
  readonly from: number;
  /** The end of the holder's lease, or the time at which it gave the lock up. */
  until: number;
}

test.each(seeds(2))(
  "locks never overlap while renewals, destroys and expiries pass large writes (seed %i)",
  { tags: "long" },
  async (seed) => {
    const world = await cluster(["A", "B", "C"], { seed });
    const random = randomFrom(seed);
    const below = (limit: number) => Math.floor(random() * limit);
    const pause = (ms: number) => new Promise<void>((resolve) => world.scheduler.after(ms, resolve));
    const anyMachine = () => world.machines.filter(({ isUp }) => isUp).at(below(2) * below(3) - 1)!;
    const execute = ({ schema, bytes }: Command) =>
      Promise.race([
        anyMachine()
          .node.execute(schema, bytes, REQUEST)
          .catch(() => null),
        pause(6_000),
      ]);
    const turns: Turn[] = [];
    const destroyed = new Set<string>();
    const seen = { renewedAfterDestroy: [] as string[], renewedPastWrite: 0, refused: 0 };
    let sessions = 0;
    let isOver = false;

    /** Resolves with undefined if there is no answer. */
    async function renew(session: string): Promise<boolean | undefined> {
      const [wasDestroyed, { node, store }] = [destroyed.has(session), anyMachine()];
      const [leader] = world.leaders;
      const lastIndex = leader?.raft.lastIndex ?? 0;
      const renewal = node.renew(session, REQUEST).then(() => store.sessions.has(session));
      const isRenewed = (await Promise.race([renewal.catch(() => undefined), pause(6_000)])) ?? undefined;
      if (isRenewed && wasDestroyed) seen.renewedAfterDestroy.push(session);
      if (isRenewed && leader?.isUp && leader.raft.commitIndex < lastIndex) seen.renewedPastWrite++;
      if (isRenewed === false) seen.refused++;
      return isRenewed;
    }

    async function end(session: string): Promise<void> {
      if (await execute(destroy(session))) destroyed.add(session);
      await renew(session);
    }

    async function hold(turn: Turn, renewedAt: number, lockDelayMs: number): Promise<void> {
      // A lock-delay of one TTL protects a holder whose session an operator destroys.
      if (lockDelayMs > 0) void pause(below(3_000)).then(() => end(turn.session));
      for (let renewals = 0; renewals < 2; renewals++) {
        // Half of the renewals come just after the leader has proposed the expiry.
        await pause(
          below(2) === 0 ? below(700) : Math.max(0, renewedAt + EXPIRES_AFTER_MS + below(400) - world.now),
        );
        renewedAt = world.now;
        if (!(await renew(turn.session))) return;
        turn.until = renewedAt + TTL_MS;
      }
      if (below(2) === 0) return;
      turn.until = Math.min(turn.until, world.now);
      await end(turn.session);
    }

    async function contend(key: string): Promise<void> {
      while (!isOver) {
        const [session, lockDelayMs] = [sessionId(++sessions), below(3) === 0 ? TTL_MS : 0];
        let isAlive = Boolean(await execute(create(session, { ttlMs: TTL_MS, lockDelayMs })));
        while (isAlive && !isOver) {
          const renewedAt = world.now;
          isAlive = (await renew(session)) === true;
          const outcome = isAlive ? await execute(acquire(key, session)) : null;
          if ((outcome?.result as { token?: number } | undefined)?.token === undefined) await pause(100);
          else {
            const turn = { key, session, from: world.now, until: renewedAt + TTL_MS };
            turns.push(turn);
            await hold(turn, renewedAt, lockDelayMs);
            break;
          }
        }
        await pause(100);
      }
    }

    // Heartbeats pass at once, and a large entry holds up all entries behind it.
    world.fate = ({ body }) => (body.length > 10_000 ? { afterMs: 400 } : "arrives");
    for (let count = 0; count < 2 * LOCKS; count++) void contend(`job${count % LOCKS}`);
    for (let round = 1; round <= 100; round++) {
      void execute(LARGE);
      const [leader] = round % 40 === 0 ? world.leaders : [];
      leader?.crash();
      await world.run(300 + below(400));
      await leader?.start();
    }
    isOver = true;

    const overlaps = turns.filter((turn, at) =>
      turns.slice(0, at).some(({ key, until }) => key === turn.key && until > turn.from),
    );
    expect(overlaps).toEqual([]);
    expect(seen.renewedAfterDestroy).toEqual([]);
    expect(Math.min(turns.length, destroyed.size, seen.refused, seen.renewedPastWrite)).toBeGreaterThan(10);
  },
);
