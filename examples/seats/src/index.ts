import { RaftLiteError } from "raft-lite";
import { NAMES, shows } from "./shows.ts";

export class Show extends shows.Member {}

export default {
  async fetch(request) {
    const { pathname } = new URL(request.url);
    if (pathname.startsWith("/g/")) return await shows.fetch(request);
    // The page needs only the line above. The rest shows a route of the Worker's own.
    const [, name = "", action] = /^\/shows\/(\w+)(\/hold)?$/.exec(pathname) ?? [];
    if (!NAMES.includes(name)) return Response.json({ detail: "there is no such show" }, { status: 404 });
    const group = shows.getByName(name);
    try {
      if (request.method !== "POST") return Response.json(await group.seats());
      // The schema checks the body.
      const booking = (await request.json().catch(() => null)) as Parameters<typeof group.book>[0];
      if (action === "/hold") return Response.json({ until: await group.hold(booking) });
      return Response.json({ booked: await group.book(booking) });
    } catch (error) {
      if (!(error instanceof RaftLiteError)) throw error;
      return Response.json({ code: error.code, detail: error.message }, { status: error.status ?? 500 });
    }
  },
} satisfies ExportedHandler<Env>;
