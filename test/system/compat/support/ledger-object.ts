import { defineObject, RaftLiteError } from "../../../../exports/main.ts";
import type { LedgerState } from "./ledger.ts";
import { ledger } from "./ledger.ts";

export interface RemindingState extends LedgerState {
  reminder: { at: number | null; readonly rung: string[]; readonly migrated: number };
}

/** The successor of ledger.ts. The fixture of format 8 holds its state, so the tag and the state's shape must stay. */
export const ledgerObject = (hasLegacy: boolean) =>
  defineObject({
    initial: (): RemindingState => ({
      entries: new Map(),
      memos: [],
      reminder: { at: null, rung: [], migrated: 0 },
    }),
    commands: {
      enter({ entries }, { name, amount }: { name: string; amount: number }) {
        const details = { since: entries.get(name)?.id };
        if (entries.has(name)) throw new RaftLiteError("taken", `${name} is taken`, { status: 409, details });
        return entries.set(name, { amount: BigInt(amount), id: crypto.randomUUID(), at: new Date() }).size;
      },
      memo: (state, text: string) => state.memos.push(text),
      clearMemos(state) {
        state.memos.splice(0);
        throw new TypeError("memos must stay");
      },
      /** Produces a change so large that it is split into several pieces. */
      hugeMemo: (state, length: number) => state.memos.push("x".repeat(length)),
      remindAt({ reminder }, at: number) {
        reminder.at = at;
      },
      reminded({ reminder }, by: string) {
        reminder.at = null;
        reminder.rung.push(by);
      },
    },
    reads: {
      all: (state) => ledger.reads.all()({ state } as never),
      reminder: ({ reminder }) => reminder,
    },
    alarmAt: ({ reminder }) => reminder.at,
    migrations: [
      {
        tag: "reminder",
        up(state: Partial<RemindingState>) {
          state.reminder = { at: null, rung: [], migrated: (state.reminder?.migrated ?? 0) + 1 };
        },
      },
    ],
    ...(hasLegacy && { legacy: ledger }),
  });
