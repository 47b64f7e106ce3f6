/**
 * A deterministic simulator. It runs complete nodes with your state machine in virtual time, injects crashes, partitions and
 * other faults, and checks the results. The same seed produces the same run. It requires Node because it simulates disks with
 * SQLite.
 *
 * @module raft-lite/sim
 */

export type {
  Clients,
  HistoryRecord,
  Operation,
  Outcome,
  ReadingNode,
  Stage,
} from "../sim/checkers/history.ts";
export type { Recordings } from "../sim/checkers/recordings.ts";
export type { SequentialModel } from "../sim/checkers/sequential-model.ts";
export { refuteHistory } from "../sim/checkers/sequential-model.ts";
export type { Counts } from "../sim/counts.ts";
export type { CommittedLog } from "../sim/invariants/committed-log.ts";
export type { InvariantName, Violation } from "../sim/invariants/violation.ts";
export { Random } from "../sim/random.ts";
export type { SimulationOptions, SimulationReport } from "../sim/simulate.ts";
export { simulate } from "../sim/simulate.ts";
