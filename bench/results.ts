import type { Spread } from "./figures.ts";
import type { Scenario } from "./requests.ts";

/** What `npm run bench -- --json FILE` writes, and bench/report.ts reads. */
export interface Results {
  readonly date: string;
  readonly machine: Machine;
  /** In the order of the tables. Only other products have a version. */
  readonly systems: readonly { readonly name: System; readonly version: string | null }[];
  readonly settings: {
    readonly quick: boolean;
    readonly rounds: number;
    readonly roundMs: number;
    /** For Raft Lite. `puts`: before everything. `each`: before the rounds of each load, with that load. */
    readonly warmUpSeconds: { readonly puts: number; readonly each: number };
    readonly valueBytes: number;
    readonly keys: number;
  };
  readonly speed: readonly SpeedRow[];
  readonly distance: Distance | null;
  readonly gaps: readonly GapRow[];
  readonly starts: readonly StartRow[];
  readonly memory: readonly MemoryRow[];
  readonly goals: readonly Goal[];
}

export interface Machine {
  readonly node: string;
  readonly system: string;
  readonly processors: string;
  /** Load averages of a minute, before and after the run. Other work on the machine makes the figures unreliable. */
  readonly loadBefore: number;
  readonly loadAfter: number;
}

/** One of the names below, or that of another checkout. */
export type System = string;

export const OURS = "Raft Lite";
export const ETCD = "etcd";
export const CONSUL = "Consul";
export const FLOOR = "floor";

export interface SpeedRow extends Scenario {
  readonly systems: Readonly<Record<System, SpeedFigures>>;
}

export interface Distance {
  /** Between the members: as it was set, and as an echo through a relay took. */
  readonly roundTripMs: number;
  readonly echoMs: number;
  readonly rows: readonly SpeedRow[];
}

export interface StartRow {
  readonly system: System;
  readonly firstWriteMs: Spread;
  /** Processor time of a put at all members, in the first second of 64 clients. */
  readonly coldPutUs: Spread;
}

/** Over all rounds. Processor times are user and system time of the whole process per request, in microseconds. */
export interface SpeedFigures {
  /** Requests, or puts where several are in a request. */
  readonly perSecond: Spread;
  readonly p50Ms: Spread;
  readonly p99Ms: Spread;
  /** All three members together. */
  readonly serversUs: Spread;
  readonly leaderUs: Spread;
  readonly clientUs: Spread;
  readonly failed: number;
}

export interface GapRow {
  readonly system: System;
  readonly way: "kill -9" | "clean stop";
  /** Longest time between two acknowledged writes, over the runs. */
  readonly gapMs: Spread;
  readonly runs: number;
  readonly sent: number;
  /** Puts that were sent again, to another member, before they were acknowledged. */
  readonly retried: number;
  /** Puts that no member acknowledged. */
  readonly hung: number;
}

export interface MemoryRow {
  readonly system: System;
  readonly puts: number;
  readonly keys: number;
  readonly putsPerWrite: number;
  /** Resident memory of the members, the leader first. */
  readonly freshMiB: readonly number[];
  readonly afterMiB: readonly number[];
  readonly mostMiB: readonly number[];
}

export interface Goal {
  readonly name: string;
  readonly measured: string;
  readonly wanted: string;
  readonly met: boolean;
}
