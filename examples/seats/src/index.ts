import { DurableObject, env } from "cloudflare:workers";
import { RaftLiteError } from "raft-lite";
import { createRaftGroups } from "raft-lite/worker";
import { parseBooking, show } from "./show.ts";

/** Every name that is written becomes three billed objects, so the public cannot choose names. */
const NAMES = ["friday", "saturday"];

const shows = createRaftGroups(DurableObject, {
  env,
  binding: "SHOWS",
  machine: show,
  // Of the routes under /g the page needs only the socket. The others can delete a show, or download it.
  authorize: (request, name) =>
    (NAMES.includes(name) && new URL(request.url).pathname === `/g/${name}/v1/changes`) || isAdmin(request),
});

export class Show extends shows.Member {}

export default {
  async fetch(request) {
    const { pathname } = new URL(request.url);
    if (pathname.startsWith("/g/")) return await shows.fetch(request);
    const name = NAMES.find((one) => pathname === `/shows/${one}`);
    if (name === undefined) return Response.json({ detail: "there is no such show" }, { status: 404 });
    try {
      if (request.method !== "POST") return Response.json(await shows.getByName(name).seats());
      const booking = parseBooking(await request.json().catch(() => null));
      return Response.json({ booked: await shows.getByName(name).book(booking) });
    } catch (error) {
      if (!(error instanceof RaftLiteError)) throw error;
      return Response.json({ code: error.code, detail: error.message }, { status: error.status ?? 500 });
    }
  },
} satisfies ExportedHandler<Env>;

/** Without the secret ADMIN_TOKEN no request is an admin's. */
function isAdmin({ headers }: Request): boolean {
  const { ADMIN_TOKEN } = env as Env & { ADMIN_TOKEN?: string };
  if (!ADMIN_TOKEN) return false;
  const given = new TextEncoder().encode(headers.get("authorization") ?? "");
  const wanted = new TextEncoder().encode(`Bearer ${ADMIN_TOKEN}`);
  return given.length === wanted.length && crypto.subtle.timingSafeEqual(given, wanted);
}
