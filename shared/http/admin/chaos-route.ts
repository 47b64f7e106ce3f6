import type { ChaosAction } from "../../protocol/chaos.ts";
import { CHAOS_ACTIONS } from "../../protocol/chaos.ts";
import { httpError } from "../http-error.ts";

/** A chaos request: inject a fault, or report the current faults. */
export type ChaosOperation = ChaosAction | "state";

/** Reads the paths /chaos and /chaos/ACTION; null for any other. */
export function chaosOperation(path: string): ChaosOperation | null {
  return path === "/chaos" ? "state" : (CHAOS_ACTIONS.find((action) => path === `/chaos/${action}`) ?? null);
}

/** Throws `method-not-allowed` 405 unless the method is GET for the state, or POST for an action. */
export function checkChaosMethod(action: ChaosOperation, method: string): void {
  const allowed = action === "state" ? "GET" : "POST";
  if (method !== allowed)
    throw httpError(405, "method-not-allowed", `method not allowed; use ${allowed}`, { allow: [allowed] });
}
