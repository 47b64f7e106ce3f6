import type { LabCluster } from "../cluster/cluster.ts";
import type { Exchange } from "../evidence/exchange.ts";
import { LabViolation } from "../evidence/rules.ts";
import type { Sample } from "../evidence/status.ts";
import { indexOf } from "../evidence/status.ts";
import { inTerm, logText, seconds } from "../evidence/words.ts";
import { IDS, WAYS } from "../harness/harness.ts";
import type { Program } from "./scenario.ts";
import { timeoutMs } from "./scenario.ts";

/**
 * Restarts nodes, and records in `cluster.loss` whether one has lost its term or log. The nodes stay cut off during that
 * check, so that a leader cannot hide the loss by repairing their logs. Resolves with their first samples.
 */
export async function restart(
  cluster: LabCluster,
  ids: readonly string[],
  { isInMemory }: Program,
): Promise<readonly Sample[]> {
  const { observer, harness } = cluster;
  const before = new Map(observer.last);
  for (const [id, sample] of before) {
    if (sample.isRoleInferred)
      before.set(id, { ...sample, logLength: observer.inference.roleOf(id).logLength });
  }
  await harness.isolate(ids);
  const started = await cluster.start(ids);
  if (!started.some(({ isRoleInferred }) => isRoleInferred)) recordLoss(cluster, before, started);
  else if (!isInMemory || cluster.writes.length > 0) {
    try {
      await untilVoteRequest(cluster, ids);
    } finally {
      // Record lost state even if the wait throws. A node that has forgotten its term may win an old term again. The wait
      // then throws for two leaders in one term, and the report needs the lost state as the cause.
      recordLoss(cluster, before, fromVoteRequests(cluster, started));
    }
  }
  await harness.isolate([]);
  return started;
}

function recordLoss(
  cluster: LabCluster,
  before: ReadonlyMap<string, Sample>,
  restored: readonly Sample[],
): void {
  for (const sample of restored) {
    const old = before.get(sample.id)!;
    const isForgotten = sample.isLogInferred && hasLostLog(cluster, old, sample);
    if (isForgotten) cluster.observer.inference.forgetLog(sample.id);
    cluster.loss ??= lossOf(cluster, old, isForgotten ? { ...sample, log: [] } : sample);
  }
}

/**
 * Waits for the first RequestVote of a restarted node. Without /status, only that RPC shows the restored state. Only the
 * first candidate is judged.
 */
async function untilVoteRequest(cluster: LabCluster, ids: readonly string[]): Promise<void> {
  const { observer, harness } = cluster;
  await harness.openOnly?.(WAYS.filter(([, to]) => ids.length === IDS.length || !ids.includes(to)));
  const requestOf = (id: string) => observer.inference.roleOf(id).firstVoteRequest;
  await observer.until(() => ids.some(requestOf), 2 * timeoutMs(cluster));
}

function fromVoteRequests({ observer }: LabCluster, samples: readonly Sample[]): Sample[] {
  return samples.flatMap((sample) => {
    const request = observer.inference.roleOf(sample.id).firstVoteRequest;
    if (request === null) return [];
    const logLength = observer.inference.lengthIn(request) ?? (request.lastLogTerm === 0 ? 0 : null);
    return { ...sample, term: request.term! - 1, logLength };
  });
}

/** Whether a node has lost its log in a restart. If the log's length is unknown, a lost term counts as a lost log. */
function hasLostLog(cluster: LabCluster, before: Sample, after: Sample): boolean {
  if (after.logLength === null) return hasLostTerm(cluster, before, after);
  return after.logLength <= cluster.dummyEntries;
}

/**
 * Whether a node has lost a durable term. A term in /status may not be durable yet, so only terms in which all nodes
 * followed a leader count.
 */
function hasLostTerm({ settledTerm }: LabCluster, before: Sample, after: Sample): boolean {
  return (after.term ?? 0) < Math.min(before.term ?? 0, settledTerm);
}

function firstRequest({ observer: { traffic } }: LabCluster, id: string): Exchange | undefined {
  return traffic.ofType("vote").find(({ from, atMs }) => from === id && atMs >= traffic.startedAt(id))
    ?.exchange;
}

function lossOf(cluster: LabCluster, before: Sample, after: Sample): LabViolation | null {
  const back = `on restart: ${after.id} came back up at ${seconds(after.atMs)}`;
  const details = {
    node: after.id,
    exchange: after.isRoleInferred
      ? firstRequest(cluster, after.id)
      : cluster.observer.statusReplies.get(after.id),
  };
  const lost = cluster.writes.find(
    ({ command }) => (indexOf(before, command) ?? -1) >= after.logStart && indexOf(after, command) === null,
  );
  if (lost !== undefined) {
    const how = lost.leader.id === after.id ? "accepted as the leader" : "received as a follower";
    return new LabViolation(
      "survives-restart",
      `committed entries lost ${back} without ${lost.command}, which it had ${how}. Its log is ${logText(after.log ?? [])}`,
      details,
    );
  }
  if (after.logLength !== null && after.logLength < (before.logLength ?? 0)) {
    return new LabViolation(
      "survives-restart",
      `entries lost ${back} with ${after.logLength} entries, but previously had ${before.logLength}`,
      details,
    );
  }
  if (!hasLostTerm(cluster, before, after)) return null;
  return new LabViolation(
    "survives-restart",
    `term lost ${back}${inTerm(after.term)}, but was previously${inTerm(before.term)}`,
    {
      ...details,
      cause: {
        text: "A node that forgets its term can vote in that term again.",
        hint: "Save currentTerm and votedFor whenever either changes, before the node responds, and load both at startup. If the course does not require persistence, run the lab with --in-memory.",
      },
    },
  );
}
