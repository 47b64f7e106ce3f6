// src/show-v2.ts
import { defineObject, RaftLiteError } from "raft-lite";

type Hold = { until: number; who: string };

export const show = defineObject({
  initial: () => ({ holds: new Map<string, Hold>() }),
  commands: {
    // Older callers still send a string.
    hold(state, input: string | { seat: string; who: string }) {
      const { seat, who } = typeof input === "string" ? { seat: input, who: "unknown" } : input;
      if (state.holds.has(seat)) throw new RaftLiteError("taken", `${seat} is taken`, { status: 409 });
      state.holds.set(seat, { until: Date.now() + 600_000, who });
    },
    expire(state) {
      for (const [seat, { until }] of state.holds) if (until <= Date.now()) state.holds.delete(seat);
    },
  },
  reads: {
    held: (state) => [...state.holds.keys()],
    holder: (state, seat: string) => state.holds.get(seat)?.who,
  },
  alarmAt: ({ holds }) => (holds.size > 0 ? Math.min(...[...holds.values()].map(({ until }) => until)) : null),
  migrations: [
    {
      tag: "holders",
      up(state) {
        for (const [seat, until] of state.holds) state.holds.set(seat, { until, who: "unknown" });
      },
    },
  ],
});
