import type { Command } from "../../shared/replica/state-machine/command.ts";
import type { SimulatedCluster, SimulatedMachine } from "../cluster/machine.ts";
import { durableObjectsAmong } from "../cluster/simulated-durable-object.ts";
import { hasMajority, roleIn } from "../invariants/members.ts";
import { Violation } from "../invariants/violation.ts";

/** Steps for checking work that falls due by the wall clock, without any request: objects' alarms, and keys that expire. */

/** Time limit from a due time until its command is applied. It covers a follower's delay and an election, on slow clocks. */
export const RING_MS = 30_000;
const COMMAND_MS = 5000;
const MAX_ATTEMPTS = 5;

/**
 * Advances all clocks to the latest time that any clock has shown. A time that was set while a clock had jumped ahead may
 * otherwise be due only in weeks.
 */
export function alignClocks({ machines }: SimulatedCluster): void {
  const clocks = machines.map(({ options }) => options.clock);
  const latest = Math.max(...clocks.map((clock) => clock.latestWallTime));
  for (const clock of clocks) clock.stepWallTime(latest - clock.wallTime());
}

/**
 * Sends a command that sets a due time, and awaits `wait` in the worst case: the leader crashes right after acknowledging the
 * command, and the other Durable Objects are evicted before they apply it. Resolves with whether the leader was crashed,
 * which it is only if the others are a majority.
 */
export async function withoutLeader(
  cluster: SimulatedCluster,
  command: Command,
  wait: (when: string) => Promise<void>,
): Promise<boolean> {
  const { machines, monitor } = cluster;
  const leader = await commit(cluster, command);
  const others = machines.filter((one) => one !== leader && one.port === "open");
  const mayFail = hasMajority(monitor.logs.electorateAt(leader.id), (id) =>
    others.some((one) => one.id === id),
  );
  if (mayFail) leader.crash(true);
  for (const durableObject of durableObjectsAmong(machines)) durableObject.evict();
  await wait(mayFail ? `while ${leader.id} is down` : "without a client");
  leader.start();
  return mayFail;
}

/** Resolves with the leader. No simulated event runs after the acknowledgement, so the caller can crash it at that point. */
async function commit(cluster: SimulatedCluster, { schema, bytes }: Command): Promise<SimulatedMachine> {
  const { machines, monitor, scheduler } = cluster;
  const voters = machines.filter(
    ({ id, port }) => port === "open" && roleIn(monitor.logs.committedConfiguration, id) === "voter",
  );
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const asked = voters.find(({ isLeader }) => isLeader) ?? voters[attempt % voters.length]!;
    let isCommitted = false;
    asked.reach(() =>
      asked.node?.execute(schema, bytes, { timeoutMs: COMMAND_MS, forward: true }).then(
        () => {
          isCommitted = true;
        },
        () => {},
      ),
    );
    if (await runWithin(cluster, () => isCommitted, COMMAND_MS))
      return voters.find(({ isLeader }) => isLeader) ?? asked;
  }
  throw new Violation("liveness", "no due time can be set after the faults", scheduler.now);
}

/** Runs events until `isDone`, for at most `withinMs`. Resolves with `isDone()`. Throws the first Violation. */
export async function runWithin(
  { scheduler, monitor }: SimulatedCluster,
  isDone: () => boolean,
  withinMs: number,
): Promise<boolean> {
  const end = scheduler.now + withinMs;
  scheduler.at(end, () => {});
  while (!isDone() && scheduler.now < end) {
    await scheduler.step();
    if (monitor.violation !== null) throw monitor.violation;
  }
  return isDone();
}
