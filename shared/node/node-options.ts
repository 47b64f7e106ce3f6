import type { ElectionPriority, RaftLimits } from "../raft/core.ts";
import type { NodeId } from "../raft/types.ts";
import type { DurableStorage } from "../storage/port.ts";
import type { CompactionLimits, Timings } from "./defaults.ts";
import type { EntryCounter, NodeEventSink } from "./observe/events.ts";
import type { NodeRecorder } from "./observe/recorder.ts";
import type { ListedPeer } from "./peers/discovery/peer-list.ts";
import type { Host } from "./ports.ts";
import type { StateMachine } from "./state-machine/state-machine.ts";
import type { JoinWish } from "./wire/messages.ts";

/** What a node is made of. */
export interface NodeOptions {
  readonly id: NodeId;
  /** The other nodes as this one was told; empty for a cluster of one. */
  readonly peers: readonly ListedPeer[];
  /** URL under which peers reach this node; null: what their lists say. */
  readonly advertise: string | null;
  /** URL that serves until a peer has told; asked for when the node has been started. */
  readonly fallbackAddress: () => string;
  /** All members speak TLS alone: an address that says http://, in the list or in the log, stands for https://. */
  readonly tlsOnly?: boolean | undefined;
  /**
   * Where peers find this node when they do not reach it where they were told: a base URL, or `:PORT` on the machine
   * that its calls come from. Asked for when the node has been started; left out, it does not say.
   */
  readonly announcedAddress?: () => string | undefined;
  /** Further addresses of that kind. A leader tries them in this order if a joining node does not answer at the first. */
  readonly otherAddresses?: (() => readonly string[]) | undefined;
  /** How the node comes into a cluster that is there; undefined: it is one of those that found it together. */
  readonly joins?: JoinWish | undefined;
  /** With `joins`: there must be a cluster already, and without one the node waits. */
  readonly neverFounds?: boolean | undefined;
  readonly timings: Timings;
  readonly storage: DurableStorage;
  readonly stateMachine: StateMachine;
  readonly host: Host;
  readonly onEvent?: NodeEventSink;
  /** Without it every step of every command is an event. */
  readonly countEntries?: EntryCounter | undefined;
  readonly recorder?: NodeRecorder | undefined;
  /** The node has stopped for good: its storage failed, or a rule of Raft did not hold. Called once. */
  readonly onFatal: (error: unknown) => void;
  readonly limits?: Partial<RaftLimits>;
  /** Bytes of commands that may wait at this node for a majority; more are refused with 429. 64 MiB unless given. */
  readonly maxWaitingBytes?: number;
  /**
   * After a group of so many commands a leader gathers the next one (clients/gathering.ts); never unless given. Only for a host
   * whose `defer` takes in new requests and costs no timeout: a Durable Object would lose a millisecond in every round.
   */
  readonly busyCommands?: number | undefined;
  /** So many entries may be applied before what they changed is written; 1024 unless given. */
  readonly flushEntries?: number;
  /** So long at most does a change wait to be written after it was applied, also when nothing follows; 1000 unless given. */
  readonly flushAfterMs?: number;
  /** So many bytes of entries are applied at least before the state of a volatile state machine is stored; 256 KiB unless given. */
  readonly snapshotAfterBytes?: number;
  /** When the log is shortened (compaction.ts). */
  readonly compaction?: Partial<CompactionLimits> | undefined;
  /** Clients that may wait for a change at a time (`NodeApi.wait`); DEFAULT_MAX_WAITS unless given. */
  readonly maxWaits?: number;
  /** `low`: the node is to lead only where no other can. `normal` unless given. */
  readonly electionPriority?: ElectionPriority;
  /** The node was quiet when it lost its memory (`isQuiet`): it is to stay quiet until it is needed. */
  readonly quiet?: boolean;
  /**
   * Called while the log is verified, every few milliseconds: a host that has others to answer meanwhile gives a promise
   * that it resolves when they have had their turn. Without it all is verified in one go.
   */
  readonly whileOpening?: () => Promise<void> | undefined;
}
