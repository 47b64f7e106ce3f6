import type { CommandMoment } from "../../../../exports/main.ts";
import { defineStateMachine, RaftLiteError } from "../../../../exports/main.ts";

export interface LedgerState {
  readonly entries: Map<string, { readonly amount: bigint; readonly id: string; readonly at: Date }>;
  readonly memos: string[];
}

/** The program whose groups 0.3 has stored. It runs on that release too. Changing it needs new fixtures. */
export const ledger = defineStateMachine({
  initial: (): LedgerState => ({ entries: new Map(), memos: [] }),
  commands: {
    enter(state, { name, amount }: { name: string; amount: number }, at: CommandMoment) {
      if (state.entries.has(name)) throw new RaftLiteError("taken", `${name} is taken`, { status: 409 });
      return state.entries.set(name, { amount: BigInt(amount), id: at.randomUUID(), at: new Date() }).size;
    },
    /** A long text makes the members store their state. */
    memo: (state, text: string) => state.memos.push(`${text.length} of ${text[0]}`),
  },
  reads: {
    all: ({ entries, memos }) => ({
      entries: [...entries].map(
        ([name, { amount, id, at }]) => `${name} ${amount} ${id} ${at.toISOString()}`,
      ),
      memos,
    }),
  },
});
