import { RaftLiteError } from "raft-lite";
import { parseBooking } from "./show.ts";
import { shows } from "./shows.ts";

/** Every name that is written becomes three billed objects, so the public cannot choose names. */
const NAMES = ["friday", "saturday"];

export class Show extends shows.Member {}

export default {
  async fetch(request) {
    const { pathname } = new URL(request.url);
    if (pathname.startsWith("/g/")) return await shows.fetch(request);
    const [, name = "", action] = /^\/shows\/(\w+)(\/hold)?$/.exec(pathname) ?? [];
    if (!NAMES.includes(name)) return Response.json({ detail: "there is no such show" }, { status: 404 });
    const group = shows.getByName(name);
    try {
      if (request.headers.get("upgrade") === "websocket") return await shows.watch(name, "seats");
      if (request.method !== "POST") return Response.json(await group.seats());
      const booking = parseBooking(await request.json().catch(() => null));
      if (action === "/hold") return Response.json({ until: await group.hold(booking) });
      return Response.json({ booked: await group.book(booking) });
    } catch (error) {
      if (!(error instanceof RaftLiteError)) throw error;
      return Response.json({ code: error.code, detail: error.message }, { status: error.status ?? 500 });
    }
  },
} satisfies ExportedHandler<Env>;
