import type { ElectionPriority, RaftLimits } from "../raft/core.ts";
import type { LogIndex, NodeId } from "../raft/types.ts";
import type { DurableStorage } from "../storage/port.ts";
import type { BacklogLimits, CompactionLimits, Timings, WriteQueueLimits } from "./defaults.ts";
import type { EntryCounter, NodeEventSink } from "./observe/events.ts";
import type { NodeRecorder } from "./observe/recorder.ts";
import type { Host } from "./ports.ts";
import type { StateMachine } from "./state-machine/state-machine.ts";

/**
 * Why the host must restart an evicted node even if no request arrives. `awake`: its peers expect it to be running.
 * `timers`: sessions must expire. `member-behind`: it leads a quiesced cluster in which a member was unreachable.
 */
export type AlarmReason = "awake" | "timers" | "member-behind" | "none";

/** An entry of the peer list that a node is started with. */
export interface ListedPeer {
  /** The normalized base URL, without a trailing slash. */
  readonly address: string;
  /** The peer's node id, or null if the peer list has only its address. */
  readonly id: NodeId | null;
}

/** The identity, host interfaces and settings of a replica. */
export interface ReplicaOptions {
  readonly id: NodeId;
  /** The configured peer list; empty for a single-node cluster. */
  readonly peers: readonly ListedPeer[];
  readonly timings: Timings;
  readonly storage: DurableStorage;
  readonly stateMachine: StateMachine;
  readonly host: Host;
  readonly onEvent?: NodeEventSink;
  /**
   * Receives the numbers of appended, committed and applied commands, so that a busy node need not create an event for each.
   * Without this option, each of those steps creates one event per command.
   */
  readonly countEntries?: EntryCounter | undefined;
  readonly recorder?: NodeRecorder | undefined;
  /** Called once if the node fails permanently because of a storage failure or a Raft invariant violation. */
  readonly onFatal: (error: unknown) => void;
  readonly limits?: Partial<RaftLimits>;
  /**
   * The maximum total size of commands that may wait on this node for a majority. Further commands are rejected with 429.
   * Default: 64 MiB.
   */
  readonly maxWaitingBytes?: number;
  /** @internal Lets tests shrink the bounds on a leader's unapplied commands. */
  readonly backlogLimits?: BacklogLimits | undefined;
  /** @internal Lets tests shrink the bounds on large writes. */
  readonly writeQueueLimits?: WriteQueueLimits | undefined;
  /**
   * After a batch of at least this many commands, a leader delays the next batch to collect more
   * (writes/proposal-batcher.ts). Default: never. The leader waits by calling the host's `defer` repeatedly, so set this
   * only if `defer` lets new requests in without a timer. A Durable Object would need a timer, and lose a millisecond each
   * time.
   */
  readonly busyCommands?: number | undefined;
  /** The maximum number of entries that are applied before their changes are flushed. Default: 1024. */
  readonly flushEntries?: number;
  /** The maximum time from applying a change to flushing it, even in an idle cluster. Default: 1000. */
  readonly flushAfterMs?: number;
  /** The minimum bytes of entries that are applied before a volatile state machine's state is stored. Default: 256 KiB. */
  readonly snapshotAfterBytes?: number;
  /** @internal A quiesced node stores that state after this many entries, even if they are smaller than it. Default: never. */
  readonly snapshotAfterEntries?: number | undefined;
  /** The memory limit for large results that are kept to answer retried calls. Default: 32 MiB. */
  readonly keptResultBytes?: number | undefined;
  /** When the log is compacted (compaction/compaction.ts). */
  readonly compaction?: Partial<CompactionLimits> | undefined;
  /** @internal How long each compaction step counts as having taken, because a virtual clock stands still during a step. */
  readonly compactionStepMs?: number | undefined;
  /** How many bytes of applied entries to keep in memory for lagging followers. Default: 2 MiB. */
  readonly tailBytes?: number | undefined;
  /** Drops all caches while the node is quiesced. Meant for a node that shares its memory with many other nodes. */
  readonly dropsCachesWhenQuiesced?: boolean | undefined;
  /** Called at the end of a turn that has applied entries, and after a snapshot, with the applied index. */
  readonly onApplied?: ((index: LogIndex) => void) | undefined;
  /** @internal Called at the end of each turn. What the host writes then becomes durable together with the turn's entries. */
  readonly onTurnEnd?: (() => void) | undefined;
  /** The maximum number of concurrent blocking reads (`NodeApi.wait`). Default: DEFAULT_MAX_WAITS. */
  readonly maxWaits?: number;
  /** With `low`, the node becomes the leader only if no other node can. Default: `normal`. */
  readonly electionPriority?: ElectionPriority;
  /** True if the node was quiesced (`isQuiesced`) when it was evicted from memory. It stays quiesced until it is needed. */
  readonly quiet?: boolean;
  /**
   * Set only if this node is a Durable Object. Returns whether the peer at `address` is a Durable Object too. If all peers
   * are, and `limits.quiesceAfterMs` is set, the cluster hibernates (replica/hibernation.ts). Do not combine with
   * `recorder`.
   */
  readonly isDurableObject?: ((address: string) => boolean) | undefined;
  /** If false, a member of a hibernating cluster starts like a process: awake, and without a known leader. */
  readonly resumesTerm?: boolean;
  /** The alarm handler of a `defineObject` object. It runs on the leader when the alarm is due (objects/alarms.ts). */
  readonly alarm?: (() => unknown) | undefined;
  /**
   * Tells a host that evicts nodes when to call `RaftNode.ringAlarm`, in milliseconds since the epoch; null means never.
   * Called after the first loop turn, and after each turn that changes the time. Default: the node uses its own timer.
   */
  readonly onAlarmTime?: ((time: number | null) => void) | undefined;
  /**
   * Stores the number of failed alarm runs, so that the retry backoff survives an eviction. The count is normally in the
   * log, but a `defineObject` object logs no alarm before its first state change. `read` returns the count only for the
   * applied index that it was written with, and 0 for any other index.
   */
  readonly alarmFailures?:
    | { read(index: LogIndex): number; write(index: LogIndex, count: number): void }
    | undefined;
  /** Called at the end of a turn in which the `AlarmReason` changed. A host that evicts nodes sets its alarm accordingly. */
  readonly onAlarmReason?: (reason: AlarmReason) => void;
  /**
   * Lets the host do other work while the log is verified at startup. It is called every few milliseconds, and the
   * verification waits for the promise, if one is returned. Without this option, the verification blocks the event loop
   * until it ends.
   */
  readonly whileOpening?: () => Promise<void> | undefined;
}
