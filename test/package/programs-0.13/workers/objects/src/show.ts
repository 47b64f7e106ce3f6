// src/show.ts
import { defineObject, RaftLiteError } from "raft-lite";

export const show = defineObject({
  // Maps each held seat to its expiry time.
  initial: () => ({ holds: new Map<string, number>() }),
  commands: {
    hold(state, seat: string) {
      if (state.holds.has(seat)) throw new RaftLiteError("taken", `${seat} is taken`, { status: 409 });
      state.holds.set(seat, Date.now() + 600_000);
    },
    expire(state) {
      for (const [seat, until] of state.holds) if (until <= Date.now()) state.holds.delete(seat);
    },
  },
  reads: { held: (state) => [...state.holds.keys()] },
  alarmAt: (state) => (state.holds.size > 0 ? Math.min(...state.holds.values()) : null),
});
