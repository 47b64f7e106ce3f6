import { nodesOf } from "../raft/configuration.ts";
import type { Configuration } from "../raft/types.ts";
import type { RaftReader } from "./core.ts";
import type { AlarmReason, ReplicaOptions } from "./options.ts";
import type { Services } from "./services.ts";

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
  staysAwake(raft: RaftReader, services: Demand): boolean;
  /** Why the host must start this node again after an eviction. undefined: the last reason still holds. */
  alarmReason(raft: RaftReader, services: Demand, hasWoken: boolean): AlarmReason | undefined;
}

type Demand = Pick<Services, "waiting" | "keepsAwake">;

const RESIDENT: Lifecycle = {
  hibernates: false,
  keepsIncarnation: false,
  dialsMembers: true,
  defersFlush: false,
  losesMemory: false,
  resumesLeadership: false,
  waitsBrieflyForMembers: false,
  staysAwake: (_raft, services) => services.keepsAwake,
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
  staysAwake: (raft, services) => (raft.leader === null ? services.waiting > 0 : services.keepsAwake),
  alarmReason(raft, services, hasWoken) {
    if (services.keepsAwake) return "timers";
    // A node that has not woken since its start knows nothing new about its members.
    if (!raft.quiet || !hasWoken) return undefined;
    return raft.isAnyBehind ? "member-behind" : "none";
  },
};

/** Returns the rules for a node that starts with this configuration. */
export function lifecycleOf(options: ReplicaOptions, configuration: Configuration | null): Lifecycle {
  const hibernates = Boolean(options.limits?.quiesceAfterMs) && hasOnlyDurableObjects(options, configuration);
  // A copy, because `followMembers` may change it.
  return { ...(hibernates ? HIBERNATING : RESIDENT) };
}

/**
 * Makes a running node resident if a Node process has joined its cluster. It stays so until its next start, even if that
 * process leaves. The core keeps its old rules until then, which is safe.
 */
export function followMembers(
  lifecycle: Lifecycle,
  options: ReplicaOptions,
  configuration: Configuration | null,
): void {
  if (lifecycle.hibernates && !hasOnlyDurableObjects(options, configuration))
    Object.assign(lifecycle, RESIDENT);
}

/** Whether this node and all of its peers are Durable Objects. */
export function hasOnlyDurableObjects(
  { id: self, peers, isDurableObject }: ReplicaOptions,
  configuration: Configuration | null,
): boolean {
  if (isDurableObject === undefined) return false;
  const known = configuration === null ? [] : nodesOf(configuration);
  // Check the addresses of all peers. Take a member's address from the log only if the peer list does not name that member.
  const unlisted = known.filter(({ id }) => id !== self && !peers.some((peer) => peer.id === id));
  return [...peers, ...unlisted].every(({ address }) => isDurableObject(address));
}
