/** What a long run writes to its JSON file. The verdict and the plot need nothing else. Sizes are in bytes. */

export const NODE_NAMES = ["A", "B", "C"];
/** The node that is never restarted, because a restart hides a leak. */
export const STEADY = 0;
/** The number of clients that have a blocking read open. */
export const WATCHERS = 30;

export interface SoakRecord {
  readonly date: string;
  readonly machine: string;
  readonly settings: Settings;
  readonly samples: Sample[];
  readonly faults: Fault[];
  /** By the kind of request. */
  readonly requests: Record<string, { answered: number; failed: number }>;
  /** Failed requests, by status or error code. */
  readonly failures: Record<string, number>;
  /** How many values and acquisitions of locks were checked. */
  readonly checked: { values: number; locks: number };
  /** Lost writes, locks with two holders, and nodes that ended or did not return. */
  readonly violations: string[];
  /** False until the last check of all keys is done. */
  isComplete: boolean;
}

export interface Settings {
  readonly minutes: number;
  /** Requests a second, without those of watchers and locks. */
  readonly rate: number;
  readonly faultSeconds: number;
}

export interface Sample {
  /** Since the load began. */
  readonly seconds: number;
  /** null: the node is down. */
  readonly nodes: readonly (NodeSample | null)[];
  /** Of the requests that ended since the last sample, failed ones included. null: there was none. */
  readonly putP99Ms: number | null;
  readonly readP99Ms: number | null;
  readonly failed: number;
  /** Processor time of the nodes and the clients since the last sample, in cores. */
  readonly cores: number;
  readonly loadAverage: number;
}

export interface NodeSample {
  readonly resident: number;
  /** null: the node has only just started. */
  readonly heap: Heap | null;
  readonly descriptors: number;
  readonly database: number;
  readonly wal: number;
  readonly recording: number;
  /** null: the node did not answer. */
  readonly metrics: NodeMetrics | null;
}

export interface Heap {
  /** With its garbage. */
  readonly resident: number;
  /** Memory outside the heap that its objects hold. */
  readonly buffers: number;
  /** The old generation after the last full garbage collection. null: there has been none. */
  readonly live: number | null;
  /** The number of full collections. */
  readonly collections: number;
}

export interface NodeMetrics {
  readonly isLeader: boolean;
  /** The database without its free pages. */
  readonly used: number;
  readonly sessions: number;
  readonly blockingReads: number;
}

export interface Fault {
  readonly seconds: number;
  readonly node: number;
  readonly role: "leader" | "follower";
  readonly signal: "SIGKILL" | "SIGTERM" | "SIGSTOP";
}

export function emptyRecord(settings: Settings, date: string, machine: string): SoakRecord {
  return {
    date,
    machine,
    settings,
    samples: [],
    faults: [],
    requests: {},
    failures: {},
    checked: { values: 0, locks: 0 },
    violations: [],
    isComplete: false,
  };
}
