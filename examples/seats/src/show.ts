import type { Migration } from "raft-lite";
import { defineObject, RaftLiteError } from "raft-lite";

/** Rows 1 to 4, seats A to F. */
const SEAT = /^[1-4][A-F]$/;
const MAX_NAME_LENGTH = 40;
export const HOLD_MS = 60_000;

type Booking = { seat: string; who: string };
/** `until`: when the hold ends, in milliseconds since the epoch; null: the seat is booked. */
type Seat = { who: string; until: number | null };

/** Only append to this list: a show may sleep through many deployments. */
export const migrations: Migration[] = [
  {
    // The first version had no holds, and kept only a name for each seat.
    tag: "holds",
    up(state: { seats: Map<string, unknown> }) {
      for (const [seat, who] of state.seats) state.seats.set(seat, { who, until: null });
    },
  },
];

/** The seats of one show. The leader runs a handler once, so it may use the clock. */
export const show = defineObject({
  initial: () => ({ seats: new Map<string, Seat>() }),
  commands: {
    /** Returns when the hold ends. */
    hold(state, { seat, who }: Booking) {
      if (state.seats.has(seat)) throw taken(seat);
      const until = Date.now() + HOLD_MS;
      state.seats.set(seat, { who, until });
      return until;
    },
    /** Books a free seat, or one that the same person holds. Returns the number of booked seats. */
    book(state, { seat, who }: Booking) {
      const before = state.seats.get(seat);
      if (before !== undefined && (before.until === null || before.who !== who)) throw taken(seat);
      state.seats.set(seat, { who, until: null });
      return [...state.seats.values()].filter(({ until }) => until === null).length;
    },
    expire(state) {
      for (const [seat, { until }] of state.seats)
        if (until !== null && until <= Date.now()) state.seats.delete(seat);
    },
  },
  reads: {
    holder: (state, seat: string) => state.seats.get(seat)?.who,
    seats: (state) => Object.fromEntries(state.seats),
  },
  // Without holds this is Infinity, which sets no alarm.
  alarmAt: (state) => Math.min(...[...state.seats.values()].flatMap(({ until }) => until ?? [])),
  migrations,
});

function taken(seat: string): RaftLiteError {
  return new RaftLiteError("taken", `${seat} is taken`, { status: 409 });
}

/** Checks a request's body in the Worker, so that a wrong one costs no write. */
export function parseBooking(body: unknown): Booking {
  const { seat, who } = Object(body) as Record<string, unknown>;
  const isName = typeof who === "string" && who.trim() !== "" && who.length <= MAX_NAME_LENGTH;
  if (typeof seat === "string" && SEAT.test(seat) && isName) return { seat, who };
  throw new RaftLiteError("bad-booking", 'send a booking such as {"seat":"1A","who":"ann"}', { status: 400 });
}
