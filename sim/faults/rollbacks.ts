import type { Command } from "../../shared/replica/state-machine/command.ts";
import { TEXT_SCHEMA } from "../../shared/storage/entry.ts";
import type { SimulatedCluster } from "../cluster/machine.ts";
import type { SimulatedDurableObject } from "../cluster/simulated-durable-object.ts";
import { durableObjectsAmong } from "../cluster/simulated-durable-object.ts";
import { Random } from "../random.ts";

/** The storage rollback events that must occur in a run of many seeds, for the coverage check. */
export const ROLLBACK_EVENTS = [
  "objects: set back",
  "objects: wiped",
  "objects: found to have lost data",
  "objects: found to differ",
];

/** The timeout of each request, in virtual milliseconds. */
const TIMEOUT_MS = 4000;
const REST_MS = 2500;
const MAX_ATTEMPTS = 3;

/**
 * Runs the last phase for a cluster of Durable Objects. Some members miss a few writes. Then the leader's storage is rolled
 * back to before those writes, or a majority is wiped. New writes follow, while the members that hold the earlier writes may
 * be down.
 *
 * This may lose acknowledged writes, so the other invariants no longer hold. The guarantee: members that serve linearizable
 * reads have the same state, and a member that has stopped participating serves no such read.
 *
 * `write` returns a command that stores the value under a unique key, so that no later write hides a difference.
 */
export async function rollBackDurableObjects(
  seed: number,
  cluster: SimulatedCluster,
  write: (value: string) => Command,
): Promise<void> {
  const { scheduler, monitor, counts } = cluster;
  const random = new Random(seed, "set-backs");
  const durableObjects = durableObjectsAmong(cluster.machines).filter(
    (one) => !one.hasLostDisk && !one.isRetired,
  );
  if (durableObjects.length < 3) return;
  monitor.watchOnly(["replicas-agree", "node-does-not-fail"]);
  let values = 0;

  for (const durableObject of durableObjects) durableObject.start();
  await writeAt(durableObjects[0]!, 1);
  const leader = durableObjects.find(({ isLeader }) => isLeader);
  if (leader === undefined) return;
  const followers = random.shuffle(durableObjects.filter((one) => one !== leader));
  const holders = followers.splice(0, Math.floor(durableObjects.length / 2));
  leader.crash(false);
  const earlier = leader.disk.copy();
  leader.start();
  for (const follower of followers) follower.crash(false);
  const lost = random.int(1, 2);
  await writeAt(leader, lost);

  const wipes = random.chance(0.25);
  monitor.does(leader.id, wipes ? "is wiped, with a majority" : "is set back");
  counts.add(wipes ? "objects: wiped" : "objects: set back");
  if (random.chance(0.7)) for (const holder of holders) holder.crash(false);
  leader.replaceDisk(wipes ? null : earlier);
  earlier.close();
  if (wipes) {
    for (const follower of followers) follower.replaceDisk(null);
    // Restart the surviving members that once joined, now without `--join`. The wiped members will bootstrap a new cluster,
    // and a node exits if its `--join` address belongs to another cluster. A real Durable Object has no such flag, and would
    // keep running.
    for (const holder of holders.filter(({ joins }) => joins !== null)) {
      holder.hasJoinFlag = false;
      if (holder.node !== null) holder.evict();
    }
  }
  for (const durableObject of [leader, ...followers]) durableObject.start();
  // Usually write at least as many new entries as the rollback lost. That is the harder case to detect, because the length
  // of the leader's log no longer reveals the rollback.
  await writeAt(leader, random.chance(0.75) ? lost + random.int(0, 1) : lost - 1);
  if (random.chance(0.5)) leader.evict();
  for (const holder of holders) holder.start();

  const states = new Map<number, string>();
  for (const durableObject of random.shuffle([...durableObjects])) await compareAt(durableObject, states);
  await run(REST_MS);
  for (const durableObject of random.shuffle([...durableObjects])) await compareAt(durableObject, states);

  async function writeAt(durableObject: SimulatedDurableObject, times: number): Promise<void> {
    for (let time = 0; time < times; time++) {
      const { schema, bytes } = write(`set-back-${++values}`);
      for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++)
        if (
          await ask(durableObject, () =>
            durableObject.node?.execute(schema, bytes, { timeoutMs: TIMEOUT_MS, forward: true }),
          )
        )
          break;
    }
    await run(REST_MS);
  }

  /** Reads a member's state and compares it with `states`, which holds the results of earlier reads by applied index. */
  async function compareAt(
    durableObject: SimulatedDurableObject,
    states: Map<number, string>,
  ): Promise<void> {
    const wasOut = whyOut(durableObject) !== null;
    const serves = await ask(durableObject, () =>
      durableObject.node?.read({ timeoutMs: TIMEOUT_MS, forward: true }),
    );
    const why = whyOut(durableObject);
    if (why !== null)
      counts.add(`objects: found to ${why.includes("differs") ? "differ" : "have lost data"}`);
    if (!serves || durableObject.node === null) return;
    if (wasOut) monitor.report("replicas-agree", `${durableObject.id} serves a read, and takes no part`);
    const { appliedIndex } = durableObject.node.status(0).raft;
    const state = durableObject.options.dump(durableObject.process!.stateMachine);
    const before = states.get(appliedIndex) ?? state;
    if (before !== state)
      monitor.report(
        "replicas-agree",
        `at entry ${appliedIndex} ${durableObject.id} serves ${state}, another member ${before}`,
      );
    states.set(appliedIndex, state);
    await run(0);
  }

  /** Sends a request to a Durable Object. Resolves with whether it succeeded. */
  async function ask(
    durableObject: SimulatedDurableObject,
    request: () => Promise<unknown> | undefined,
  ): Promise<boolean> {
    let succeeded: boolean | null = null;
    const end = (result: boolean) => () => {
      succeeded = result;
    };
    durableObject.reach(() =>
      durableObject.process?.deliver(() => void request()?.then(end(true), end(false))),
    );
    await run(2 * TIMEOUT_MS, () => succeeded !== null);
    return succeeded === true;
  }

  async function run(ms: number, isDone: () => boolean = () => false): Promise<void> {
    const end = scheduler.now + ms;
    scheduler.at(end, () => {});
    while (monitor.violation === null && scheduler.now < end && !isDone()) await scheduler.step();
    if (monitor.violation !== null) throw monitor.violation;
  }
}

/** Returns a SET command for the key-value store, with `value` as the key. */
export function textWrite(value: string): Command {
  return { schema: TEXT_SCHEMA, bytes: new TextEncoder().encode(`SET ${value}=1`) };
}

function whyOut({ node }: SimulatedDurableObject): string | null {
  const health = node?.health();
  return health?.healthy === false && /^\w+ \S+ is excluded/.test(health.reason) ? health.reason : null;
}
