import { defineObject, RaftLiteError } from "raft-lite";
import { z } from "zod";

export const show = defineObject({
  remote: true,
  initial: () => ({ seats: new Map<string, string>() }),
  schemas: { book: z.object({ seat: z.string().max(3), who: z.string() }), holder: z.string() },
  commands: {
    book(state, { seat, who }) {
      if (state.seats.has(seat)) throw new RaftLiteError("taken", `${seat} is taken`, { status: 409 });
      return state.seats.set(seat, who).size;
    },
  },
  reads: { holder: (state, seat) => state.seats.get(seat) },
});
