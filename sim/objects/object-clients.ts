import { isRefusal } from "../../shared/protocol/refusal.ts";
import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";
import type { Clients, HistoryRecord, Operation } from "../checkers/history.ts";
import type { SequentialModel } from "../checkers/sequential-model.ts";
import { refuteHistory } from "../checkers/sequential-model.ts";
import type { Registers } from "../groups/registers.ts";

/** A read, or a swap if `value` is given. */
type RegisterOperation = Operation<StateMachine> & { readonly key: string; readonly value?: string };

const KEYS = ["x", "y", "z"];
const SHARE_OF_READS = 0.5;

const REGISTER: SequentialModel<string, RegisterOperation> = {
  initial: "",
  step: (state, { value }) => ({ state: value ?? state, result: state }),
};

/** Creates clients that send register swaps and reads directly to the nodes. */
export function registerClients(
  count: number,
  registers: Registers,
): Clients<StateMachine, RegisterOperation> {
  let written = 0;
  /** Converts a record for the register model, in which a rejected swap must have changed nothing. */
  const asSeen = (record: HistoryRecord<RegisterOperation>): HistoryRecord<RegisterOperation> => {
    const { operation, outcome } = record;
    if (outcome.type !== "ok" || operation.type === "read") return record;
    if (!isRefusal(outcome.result))
      return { ...record, outcome: { ...outcome, result: registers.before(outcome.result) } };
    return { ...record, outcome: { type: outcome.result.details?.outcome === "none" ? "none" : "unknown" } };
  };
  return {
    count,
    next(_client, random) {
      const key = random.pick(KEYS);
      if (random.chance(SHARE_OF_READS))
        return {
          type: "read",
          name: `a read of ${key}`,
          key,
          read: (machine) => registers.read(machine)[key] ?? "",
        };
      const value = `v${++written}`;
      return {
        type: "command",
        name: `the swap of ${key} for ${value}`,
        key,
        value,
        ...registers.swap(key, value),
      };
    },
    judge(history) {
      const ofKey = (key: string) => history.filter(({ operation }) => operation.key === key).map(asSeen);
      return KEYS.map((key) => refuteHistory(REGISTER, ofKey(key))).find((why) => why !== null) ?? null;
    },
    dump: (machine) => JSON.stringify(registers.read(machine)),
  };
}
