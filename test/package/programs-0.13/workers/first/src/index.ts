import { DurableObject, env } from "cloudflare:workers";
import { defineObject, RaftLiteError } from "raft-lite";
import { createRaftGroups } from "raft-lite/worker";

const show = defineObject({
  initial: () => ({ seats: new Map<string, string>() }),
  commands: {
    book(state, { seat, who }: { seat: string; who: string }) {
      if (state.seats.has(seat)) throw new RaftLiteError("taken", `${seat} is taken`, { status: 409 });
      return state.seats.set(seat, who).size;
    },
  },
  reads: { holder: (state, seat: string) => state.seats.get(seat) },
});

const shows = createRaftGroups(DurableObject, { env, binding: "SHOWS", machine: show });
export class Show extends shows.Member {}

export default {
  async fetch(request: Request) {
    if (/^\/g\/friday\/[ABC]\/chaos\/\w+$/.test(new URL(request.url).pathname)) return shows.fetch(request);
    const friday = shows.getByName("friday");
    const seat = new URL(request.url).pathname.slice(1);
    if (!/^[1-9]\d?[A-F]$/.test(seat)) return Response.json({ code: "bad-seat" }, { status: 400 });
    const who = "ann";
    try {
      if (request.method === "POST") return Response.json({ booked: await friday.book({ seat, who }) });
      return Response.json({ holder: (await friday.holder(seat)) ?? null });
    } catch (error) {
      if (!(error instanceof RaftLiteError)) throw error;
      return Response.json({ code: error.code }, { status: error.status });
    }
  },
};
