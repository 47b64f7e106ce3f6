import { resultToJson } from "../../shared/replica/state-machine/result-json.ts";
import type { HistoryRecord } from "./history.ts";
import type { Call, Model } from "./linearizability.ts";
import { refute } from "./linearizability.ts";

/** A reference model of a state machine, which executes operations one at a time, without replication. */
export interface SequentialModel<State, Op> {
  /** States must be JSON values. */
  readonly initial: State;
  /** Returns the state after `operation`, and its response. Must not change `state`. */
  step(state: State, operation: Op): { readonly state: State; readonly result: unknown };
}

/**
 * Checks a history for linearizability, for use in `Clients.judge`. Returns null if the operations could have happened one
 * at a time, each between its invocation and its response. Otherwise returns a description of the violation. An operation
 * with an unknown outcome may or may not have happened. Results are compared in the JSON form that POST /command returns.
 */
export function refuteHistory<State, Op extends { readonly type: string; readonly name: string }>(
  model: SequentialModel<State, Op>,
  history: readonly HistoryRecord<Op>[],
): string | null {
  // The search compares states and answers as text.
  const byText: Model<Op, string> = {
    initial: JSON.stringify(model.initial),
    apply(text, operation, answer) {
      const { state, result } = model.step(JSON.parse(text) as State, operation);
      return answer === undefined || answer === asText(result) ? [JSON.stringify(state)] : [];
    },
    isRead: (operation) => operation.type !== "command",
  };
  const refutation = refute(byText, callsOf(history));
  if (refutation === null) return null;
  const { call, states } = refutation;
  return `${call.input.name} was answered with ${call.output} when the state was ${states.join(" or ")}`;
}

function callsOf<Op extends { readonly type: string }>(
  history: readonly HistoryRecord<Op>[],
): Call<Op, string>[] {
  const calls: Call<Op, string>[] = [];
  for (const { operation: input, outcome, invokedAt, endedAt } of history) {
    if (outcome.type === "ok") {
      calls.push({ input, output: asText(outcome.result), invokedAt, returnedAt: endedAt });
    } else if (outcome.type === "unknown" && input.type === "command") {
      // Only commands are kept if the outcome is unknown, because a read without a response proves nothing.
      calls.push({ input, output: undefined, invokedAt, returnedAt: Number.POSITIVE_INFINITY });
    }
  }
  return calls;
}

function asText(result: unknown): string {
  return resultToJson(result) ?? "nothing";
}
