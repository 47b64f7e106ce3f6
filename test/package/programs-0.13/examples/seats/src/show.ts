import type { Migration } from "raft-lite";
import { defineObject, RaftLiteError } from "raft-lite";
import * as z from "zod";

export const HOLD_MS = 60_000;

/** `authorize` has compared `who` with the signed-in user, so this schema must not change it. */
const user = z.object({ who: z.string().min(1).max(40) });
const booking = user.extend({ seat: z.string().regex(/^[1-4][A-F]$/, "the seats are 1A to 4F") });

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
  remote: true,
  schemas: { hold: booking, book: booking, mine: user },
  commands: {
    /** Holds a free seat, and returns the time at which the hold expires. */
    hold(state, { seat, who }) {
      if (state.seats.has(seat)) throw taken(seat);
      const until = Date.now() + HOLD_MS;
      state.seats.set(seat, { who, until });
      return until;
    },
    /** Books a free seat, or one that the same person holds. Returns the number of booked seats. */
    book(state, { seat, who }) {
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
    /** The seats that are taken. It is public, so it names no user. */
    seats: (state) => statusOf([...state.seats]),
    /** The seats of one user. */
    mine: (state, { who }) => statusOf([...state.seats].filter(([, seat]) => seat.who === who)),
  },
  // Without holds this is Infinity, which sets no alarm.
  alarmAt: (state) => Math.min(...[...state.seats.values()].flatMap(({ until }) => until ?? [])),
  migrations,
});

function statusOf(seats: [string, Seat][]): Record<string, "held" | "booked"> {
  return Object.fromEntries(seats.map(([seat, { until }]) => [seat, until === null ? "booked" : "held"]));
}

function taken(seat: string): RaftLiteError {
  return new RaftLiteError("taken", `${seat} is taken`, { status: 409 });
}
