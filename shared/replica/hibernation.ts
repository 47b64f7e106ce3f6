import type { NodeOptions } from "../membership/node-options.ts";
import { nodesOf } from "../raft/configuration.ts";
import type { Raft } from "../raft/raft.ts";
import type { Configuration } from "../raft/types.ts";
import type { AlarmReason } from "./options.ts";

/**
 * The rules in which a hibernating node differs from a resident one. The core's rules are in raft/hibernation.ts.
 *
 * A cluster that consists only of Durable Objects hibernates: the platform evicts its members when they are quiesced. A restart
 * is normal there, so it must be quick and write little. All other nodes are resident: processes, and Durable Objects in a
 * cluster that includes a process.
 */
export interface Lifecycle {
  /**
   * Whether the Raft instance follows the hibernation rules, and the node starts quiesced. The host reads this
   * flag too.
   */
  readonly hibernates: boolean;
  /**
   * An incarnation id normally identifies one start of a node, and a peer's new id is verified to detect copied data. If
   * this flag is true, the node keeps one id across restarts and trusts its peers' ids. That is safe because the platform
   * runs one instance of a Durable Object, and delivers an RPC at most once.
   */
  readonly keepsIncarnation: boolean;
  /**
   * Whether the node contacts every address in its peer list to find out which member is there. A hibernating voter does
   * not, because the contacts would keep waking evicted nodes. It takes the members' addresses from its log instead. Among
   * the voters, only the leader then contacts the remaining addresses in the list.
   */
  readonly dialsMembers: boolean;
  /**
   * If true, a node that quiesces saves writes: it stores only its commit index (one row), and does not flush
   * its applied state (many rows). The next start rebuilds that state by replaying the log up to the stored index. If the
   * log goes beyond that index, the node was evicted while it was active, so it wakes. Time spent quiesced does not
   * count towards the next flush.
   */
  readonly defersFlush: boolean;
  /**
   * If true, the node may be evicted from memory at any time, without a shutdown in which to save anything. So it stores
   * what it knows about its peers with every flush. If it finds a problem with its own data, such as a rollback, it stores
   * that finding before it tells its peers.
   */
  readonly losesMemory: boolean;
  /**
   * If true, a restarted leader continues in the same term. It may have lost a command that it reported as appended, and
   * followers cannot detect that from a term change. So a follower keeps forwarding a command until it is applied.
   */
  readonly resumesLeadership: boolean;
  /**
   * If true, a leader waits only one election timeout for an absent member before it raises the cluster version
   * (raft/membership.ts).
   */
  readonly waitsBrieflyForMembers: boolean;
  /** Whether the node must not quiesce. */
  staysAwake(raft: Raft, clients: ClientLoad): boolean;
  /** Why the host must start this node again after an eviction. undefined: the last reason still holds. */
  alarmReason(raft: Raft, clients: ClientLoad, hasWoken: boolean): AlarmReason | undefined;
}

interface ClientLoad {
  /** The number of requests that wait for an answer. */
  readonly waiting: number;
  readonly timers: { readonly hasTimers: boolean };
}

const RESIDENT: Lifecycle = {
  hibernates: false,
  keepsIncarnation: false,
  dialsMembers: true,
  defersFlush: false,
  losesMemory: false,
  resumesLeadership: false,
  waitsBrieflyForMembers: false,
  staysAwake: (_raft, { timers }) => timers.hasTimers,
  alarmReason: (raft) => (raft.quiet ? "none" : "awake"),
};

const HIBERNATING: Lifecycle = {
  hibernates: true,
  keepsIncarnation: true,
  dialsMembers: false,
  defersFlush: true,
  losesMemory: true,
  resumesLeadership: true,
  waitsBrieflyForMembers: true,
  // With a leader, stay awake while there are timers, such as session TTLs, for that leader to run. Without a leader no
  // timer runs, so stay awake only while client requests are waiting.
  staysAwake: (raft, clients) => (raft.leader === null ? clients.waiting > 0 : clients.timers.hasTimers),
  alarmReason(raft, { timers }, hasWoken) {
    if (timers.hasTimers) return "timers";
    if (!raft.quiet || !hasWoken) return undefined;
    return raft.isAnyBehind ? "member-behind" : "none";
  },
};

/**
 * Returns whether a node follows the hibernating rules or the resident (always in memory) rules. `before` is the running
 * node's current choice. A cluster stops hibernating when a Node process joins. The node then stays resident until its next
 * start, even if that process leaves.
 */
export function lifecycleOf(
  options: NodeOptions,
  configuration: Configuration | null,
  before?: Lifecycle,
): Lifecycle {
  if (before === RESIDENT || !options.limits?.quiesceAfterMs) return RESIDENT;
  return hasOnlyDurableObjects(options, configuration) ? HIBERNATING : RESIDENT;
}

export function hasOnlyDurableObjects(
  { id: self, peers, isDurableObject }: NodeOptions,
  configuration: Configuration | null,
): boolean {
  if (isDurableObject === undefined) return false;
  const known = configuration === null ? [] : nodesOf(configuration);
  // Check the addresses of all peers. Take a member's address from the log only if the peer list does not name that member.
  const unlisted = known.filter(({ id }) => id !== self && !peers.some((peer) => peer.id === id));
  return [...peers, ...unlisted].every(({ address }) => isDurableObject(address));
}
