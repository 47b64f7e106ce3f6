import type { MemoryStateMachine } from "../../shared/programs/define-state-machine.ts";
import { defineStateMachine } from "../../shared/programs/define-state-machine.ts";
import type { Command } from "../../shared/replica/state-machine/command.ts";
import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";
import type { TransactionResult } from "../../shared/store/commands/transaction.ts";
import { encodeTransaction, TRANSACTION_SCHEMA } from "../../shared/store/commands/transaction.ts";
import { KeyValueStore } from "../../shared/store/key-value-store.ts";

/** An adapter that presents a state machine as a set of named string registers. A register that was never set reads as "". */
export interface Registers {
  readonly name: string;
  create(): StateMachine;
  /**
   * Returns a command that writes a register and returns its previous value. If the command were executed twice, the second
   * execution would return the command's own value, which the checker would notice.
   */
  swap(key: string, value: string): Command;
  /** Extracts the previous value from the result of `swap`. */
  before(result: unknown): string;
  /** Returns all registers that are set. */
  read(machine: StateMachine): Record<string, string>;
}

const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

const IN_STORE: Registers = {
  name: "the key-value store",
  // Small limits, so that a short run writes all of the store's tables.
  create: () =>
    new KeyValueStore({
      dirtyKeys: 2,
      dirtyChanges: 10,
      deletedKeys: 1,
      keysPerFlush: 1,
      quiescedRecords: 0,
    }),
  swap(key, value) {
    const step = { key, flags: 0, index: 0, session: "" };
    const bytes = encodeTransaction([
      { ...step, verb: "get-or-empty", value: new Uint8Array(0) },
      { ...step, verb: "set", value: new TextEncoder().encode(value) },
    ]);
    return { schema: TRANSACTION_SCHEMA, bytes };
  },
  before: (result) => text((result as TransactionResult).rows[0]!.value),
  read: (store) =>
    Object.fromEntries((store as KeyValueStore).list("").map(({ key, value }) => [key, text(value)])),
};

const program = defineStateMachine({
  initial: () => new Map<string, string>(),
  commands: {
    swap(state, [key, value]: readonly [string, string]) {
      const before = state.get(key) ?? "";
      state.set(key, value);
      return before;
    },
  },
});

const IN_MEMORY: Registers = {
  name: "a state in memory",
  create: () => program.create(),
  swap: (key, value) => program.commands.swap([key, value]),
  before: (result) => result as string,
  read: (machine) => Object.fromEntries((machine as MemoryStateMachine<Map<string, string>>).state),
};

export const REGISTERS: readonly [inStore: Registers, inMemory: Registers] = [IN_STORE, IN_MEMORY];
