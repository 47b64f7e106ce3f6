import { setTimeout as sleep } from "node:timers/promises";
import { RaftLiteError } from "../shared/errors.ts";
import type { RaftNode } from "../shared/node/node.ts";
import type { NodeTrace } from "../shared/replica/observe/events.ts";
import { IS_PROTECTED } from "./http/protection.ts";

const POLL_EVERY_MS = 250;
/** How often the node's lag is reported. */
const REPORT_EVERY_MS = 1000;
const JOIN_TIMEOUT_MS = 30_000;
/** A protected node that lists this machine by name refuses it until its next lookup, if the name's address is new. */
const LOOKED_UP_WITHIN_MS = 5_000;

export type JoiningNode = Pick<RaftNode, "id" | "status" | "members" | "health">;

/**
 * Watches a node that joins a cluster, until it is a member in its final role. Throws `join-refused` when the cluster does
 * not admit it, and `no-cluster` when no leader has answered for 30 s. Its data directory stays usable.
 */
export async function followJoining(
  node: JoiningNode,
  stays: boolean,
  report: (trace: NodeTrace) => void,
  pause: Pause,
): Promise<void> {
  // A node that is already a member may be restarted with `--join` still set. `isJoining` is then false, so that the node
  // does not report having joined again.
  const isJoining = !isAdmitted(node);
  if (await untilAdmitted(node, pause)) await followRole(node, { stays, isJoining }, report, pause);
}

/** Like `followJoining`, for a node under auto-join. It waits without a limit, and reports nothing unless it has asked to join. */
export async function followAutoJoining(
  node: JoiningNode,
  hasAsked: () => boolean,
  report: (trace: NodeTrace) => void,
  pause: Pause,
): Promise<void> {
  while (!isAdmitted(node)) if (!(await pause(POLL_EVERY_MS))) return;
  if (hasAsked()) await followRole(node, { stays: false, isJoining: true }, report, pause);
}

/** Reports an admitted node's progress until it has its final role. */
async function followRole(
  node: JoiningNode,
  start: { readonly stays: boolean; readonly isJoining: boolean },
  report: (trace: NodeTrace) => void,
  pause: Pause,
): Promise<void> {
  let { stays, isJoining } = start;
  let reported: { readonly at: number; readonly lag: number | null } | null = null;
  let caughtUpAt = Number.POSITIVE_INFINITY;
  do {
    const own = (await node.members(null, 5000).catch(() => [])).find(({ id }) => id === node.id);
    if (own === undefined) continue;
    const { role, lag } = own;
    const now = performance.now();
    // A healthy learner counts as caught up even with some lag, because it always lacks the uncommitted entries while
    // clients write.
    const hasCaughtUp = lag === 0 || node.health().healthy;
    if (lag === 0) caughtUpAt = Math.min(caughtUpAt, now);
    // Decide whether learner is the node's final role. Without --learner (`stays`), assume so if the node caught up
    // `JOIN_TIMEOUT_MS` ago and was still not promoted. That happens if it joined with --learner, and was restarted without
    // the flag.
    const staysLearner = stays ? !isJoining || hasCaughtUp : now > caughtUpAt + JOIN_TIMEOUT_MS;
    if (role === "voter" || staysLearner) {
      if (isJoining) report({ type: "joined", role });
      return;
    }
    isJoining = true;
    if (reported === null || (lag !== reported.lag && now > reported.at + REPORT_EVERY_MS)) {
      reported = { at: now, lag };
      report({ type: "joining", lag });
    }
  } while (await pause(POLL_EVERY_MS));
}

/** Waits until the cluster has admitted the node. Returns false if the node is stopped first. */
async function untilAdmitted(node: JoiningNode, pause: Pause): Promise<boolean> {
  let heardAt = performance.now();
  let refusedAt: number | undefined;
  while (!isAdmitted(node)) {
    const { leader, raft } = node.status(0);
    // Restart the join timeout while a leader is in contact. A leader contacts only nodes that it has accepted, so the join
    // is succeeding, even if the snapshot transfer takes longer than the timeout.
    const isCut = raft.peers.some(({ id, problem }) => id === leader && problem !== undefined);
    if (leader !== null && !isCut) heardAt = performance.now();
    if (leader === null && raft.problem !== null) {
      refusedAt ??= performance.now();
      const mayPass =
        raft.problem.includes(IS_PROTECTED) && performance.now() < refusedAt + LOOKED_UP_WITHIN_MS;
      if (!mayPass) throw new RaftLiteError("join-refused", raft.problem);
    }
    if (performance.now() > heardAt + JOIN_TIMEOUT_MS) {
      const advice =
        "check that the addresses are correct, and that the cluster has a leader that can reach this node. " +
        "If the other nodes list this one in --peers, start it with --peers instead of --join";
      throw new RaftLiteError(
        "no-cluster",
        `cannot join: no cluster responded for ${JOIN_TIMEOUT_MS / 1000} s; ${advice}`,
      );
    }
    if (!(await pause(POLL_EVERY_MS))) return false;
  }
  return true;
}

/**
 * Whether the node has been admitted to a cluster. The sign is that it has a cluster id, which it gets by committing the
 * cluster's first log entry.
 */
function isAdmitted(node: JoiningNode): boolean {
  return node.status(0).raft.clusterId !== null;
}

/** Sleeps for `ms`. Resolves with false if the node has been stopped. */
type Pause = (ms: number) => Promise<boolean>;

export function pauseUntil(stopped: AbortSignal): Pause {
  return (ms) => sleep(ms, true, { signal: stopped }).catch(() => false);
}
