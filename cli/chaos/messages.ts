import type { ChaosOperation } from "../../shared/http/admin/chaos-route.ts";
import type { ChaosState } from "../../shared/protocol/chaos.ts";

/** The IPC messages between `raft-lite start` and its nodes. */

/** A user's chaos request, which a node forwards to `start`. */
export interface ChaosRequest {
  readonly number: number;
  /** The node that the request is about. */
  readonly id: string;
  readonly operation: ChaosOperation;
}

/** The node's injected faults after the request, or why the request was rejected. */
export type ChaosResult = ChaosState | { readonly refused: string };

export type SupervisorMessage =
  | { readonly type: "result"; readonly number: number; readonly result: ChaosResult }
  | { readonly type: "links"; readonly isCutOff: boolean };
