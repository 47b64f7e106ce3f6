import { FIRST_CATCH_UP_MS } from "../../worker/config/defaults.ts";
import type { SimulatedDurableObject } from "../cluster/simulated-durable-object.ts";
import { durableObjectsAmong } from "../cluster/simulated-durable-object.ts";
import { hasMajority } from "../invariants/members.ts";
import type { Random } from "../random.ts";
import type { Recovery } from "./recovery.ts";
import { members, stuck } from "./recovery.ts";

/**
 * Checks the liveness of a cluster of Durable Objects: the cluster must quiesce, and its alarms must finish pending work
 * without any client request.
 */

/**
 * The cluster must quiesce within this much virtual time. The limit covers two waits twice over: for the longest timers to
 * expire, and for a member with a slow clock to stop looking for a leader.
 */
const quiesceWithinMs = 60_000;
/**
 * How long the cluster must stay quiesced. The time exceeds the duration of any RPC, so that no RPC is in flight
 * afterwards.
 */
const staysQuiescedMs = 1500;
const answerMs = 6000;
const maxRequests = 30;

/** Waits until no Durable Object has been awake for `staysQuiescedMs`. */
export async function awaitQuiescence(recovery: Recovery, when: string): Promise<void> {
  const { machines, scheduler } = recovery.cluster;
  const awake = () => machines.filter(({ process, node }) => process !== null && node?.isQuiesced !== true);
  const end = scheduler.now + quiesceWithinMs;
  while (await waitFor(recovery, () => awake().length === 0, end - scheduler.now)) {
    if (!(await waitFor(recovery, () => awake().length > 0, staysQuiescedMs))) return;
  }
  const what = `${awake().map(({ id }) => id)} not quiet within ${quiesceWithinMs} ms ${when}`;
  throw stuck(recovery, "objects-come-to-rest", what);
}

/**
 * Like `runUntil`, but stops exactly at the time limit, by scheduling an empty event there. In a quiesced cluster the next
 * event may be a distant alarm, and virtual time would otherwise jump to that alarm.
 */
function waitFor(
  { cluster: { scheduler }, runUntil }: Recovery,
  isDone: () => boolean,
  withinMs: number,
): Promise<boolean> {
  const end = scheduler.now + withinMs;
  scheduler.at(end, () => {});
  return runUntil(() => isDone() || scheduler.now >= end, withinMs).then(() => scheduler.now < end);
}

export function evictAll({ cluster }: Recovery): void {
  for (const durableObject of durableObjectsAmong(cluster.machines)) {
    durableObject.isKeptRunning = false;
    durableObject.evict();
  }
}

/** Starts all Durable Objects that are not down, so that their states can be compared. */
export function keepRunning({ cluster }: Recovery): void {
  for (const durableObject of durableObjectsAmong(cluster.machines).filter(({ isDown }) => !isDown)) {
    durableObject.isKeptRunning = true;
    durableObject.start();
  }
}

/**
 * Tests hibernation after the clients have stopped: takes one member down for a while, and then a majority. Leaves all
 * Durable Objects running.
 */
export async function hibernate(recovery: Recovery, random: Random): Promise<void> {
  const living = random.shuffle(durableObjectsAmong(members(recovery)).filter(({ isDown }) => !isDown));
  await awaitQuiescence(recovery, "after the clients");
  await missEntry(recovery, living);
  await loseMajority(recovery, living, random);
  keepRunning(recovery);
  for (const durableObject of living) durableObject.reach(() => durableObject.node?.wake());
}

/** Makes a member miss an entry, and checks that the leader's alarm is enough to replicate the entry to it. */
async function missEntry(recovery: Recovery, [away, ...others]: SimulatedDurableObject[]): Promise<void> {
  const { logs } = recovery.cluster.monitor;
  const [asked] = others;
  if (away === undefined || asked === undefined) return;
  if (!hasMajority(logs.electorateAt(asked.id), (id) => others.some((one) => one.id === id))) return;
  away.crash(true);
  const { scheduler } = recovery.cluster;
  const [before, began] = [logs.committedIndex, scheduler.now];
  for (let request = 0; request < maxRequests && logs.committedIndex === before; request++)
    await ask(recovery, asked);
  await awaitQuiescence(recovery, `while ${away.id} is down`);
  checkStoredCommit(recovery, others);
  evictAll(recovery);
  away.start();
  const hasCaughtUp = () => storedCommit(recovery, away) === logs.committedIndex;
  // Add the time since the write to the limit. The older the leader's last entry is, the longer the leader waits before it
  // contacts a lagging member again.
  if (!(await waitFor(recovery, hasCaughtUp, FIRST_CATCH_UP_MS + scheduler.now - began + quiesceWithinMs)))
    throw stuck(recovery, "liveness", `no alarm has brought ${away.id} up to entry ${logs.committedIndex}`);
  recovery.cluster.monitor.does(away.id, "has caught up");
  recovery.cluster.counts.add("objects: caught up by an alarm");
  await awaitQuiescence(recovery, `after the return of ${away.id}`);
}

async function loseMajority(
  recovery: Recovery,
  living: SimulatedDurableObject[],
  random: Random,
): Promise<void> {
  const up = living.slice(0, Math.floor((living.length - 1) / 2));
  const down = living.slice(up.length);
  if (up.length === 0) return;
  for (const durableObject of down) durableObject.crash(random.chance(0.5));
  for (const durableObject of up) await ask(recovery, durableObject);
  await awaitQuiescence(recovery, `while only ${up.map(({ id }) => id)} can be reached`);
  recovery.cluster.counts.add("objects: rested as a minority");
  for (const durableObject of down) durableObject.start();
}

async function ask(recovery: Recovery, durableObject: SimulatedDurableObject): Promise<void> {
  let hasHeard = false;
  recovery.ask(durableObject, () => {
    hasHeard = true;
  });
  await recovery.runUntil(() => hasHeard, answerMs);
}

function checkStoredCommit(recovery: Recovery, durableObjects: readonly SimulatedDurableObject[]): void {
  const { committedIndex } = recovery.cluster.monitor.logs;
  for (const durableObject of durableObjects) {
    const stored = storedCommit(recovery, durableObject);
    if (stored === committedIndex) continue;
    const what = `${durableObject.id} is at rest with ${stored} stored as committed, of ${committedIndex}`;
    throw stuck(recovery, "stored-commit-is-true", what);
  }
}

function storedCommit({ cluster }: Recovery, { id }: SimulatedDurableObject): number {
  const { applied, committed } = cluster.monitor.logs.of(id).durable;
  return Math.max(applied, committed ?? 0);
}
