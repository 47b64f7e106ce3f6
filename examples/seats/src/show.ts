import { defineStateMachine, RaftLiteError } from "raft-lite";

/** Rows 1 to 4, seats A to F. */
const SEAT = /^[1-4][A-F]$/;
const LONGEST_NAME = 40;

/** The seats of one show. Every member runs these handlers, so they use no clock, no randomness and no I/O. */
export const show = defineStateMachine({
  initial: () => ({ seats: new Map<string, string>() }),
  commands: {
    /** Returns the number of booked seats. A refusal comes before any change. */
    book(state, { seat, who }: { seat: string; who: string }) {
      if (state.seats.has(seat)) throw new RaftLiteError("taken", `${seat} is taken`, { status: 409 });
      return state.seats.set(seat, who).size;
    },
  },
  reads: {
    holder: (state, seat: string) => state.seats.get(seat),
    seats: (state) => Object.fromEntries(state.seats),
  },
});

/** Checks a request's body in the Worker, so that a wrong one costs no write. */
export function parseBooking(body: unknown): { seat: string; who: string } {
  const { seat, who } = Object(body) as Record<string, unknown>;
  const isName = typeof who === "string" && who.trim() !== "" && who.length <= LONGEST_NAME;
  if (typeof seat === "string" && SEAT.test(seat) && isName) return { seat, who };
  throw new RaftLiteError("bad-booking", 'send a booking such as {"seat":"1A","who":"ann"}', { status: 400 });
}
