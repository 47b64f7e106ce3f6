import { RaftLiteError } from "raft-lite";
import { serveBackups } from "./backups.ts";
import { NAMES, shows } from "./shows.ts";
import { isAdmin, issueToken, signIn, signOut, userOf } from "./users.ts";

export class Show extends shows.Member {}

export default {
  async fetch(request) {
    const { origin, pathname } = new URL(request.url);
    if (pathname.startsWith("/g/")) return await shows.fetch(request);
    if (request.method === "POST") {
      // Without this check, a form on another site could sign a visitor in under a name of its choice.
      if ((request.headers.get("origin") ?? origin) !== origin) return problem(403, "wrong origin");
      if (pathname === "/sign-in") return await signIn(request);
      if (pathname === "/sign-out") return signOut(request);
      if (pathname === "/token") return await issueToken(request);
    }
    return await serveShow(request, pathname);
  },
} satisfies ExportedHandler<Env>;

/** The Worker's own routes, which the page does not need. Only `shows.fetch` asks `authorize`, so these check the user themselves. */
async function serveShow(request: Request, pathname: string): Promise<Response> {
  const [, name = "", action] = /^\/shows\/(\w+)(\/hold|\/backups|\/restore)?$/.exec(pathname) ?? [];
  if (!NAMES.includes(name)) return problem(404, "there is no such show");
  const group = shows.getByName(name);
  try {
    if (action === "/backups" || action === "/restore")
      return isAdmin(request)
        ? await serveBackups(request, name, action)
        : problem(403, "only for the admin");
    if (request.method !== "POST") return Response.json(await group.seats());
    const body = (await request.json().catch(() => null)) as { seat: string } | null;
    const who = await userOf(request);
    if (who === undefined) return problem(401, "sign in first");
    // The schema checks the seat.
    const booking = { seat: body?.seat ?? "", who };
    if (action === "/hold") return Response.json({ until: await group.hold(booking) });
    return Response.json({ booked: await group.book(booking) });
  } catch (error) {
    if (!(error instanceof RaftLiteError)) throw error;
    return Response.json({ code: error.code, detail: error.message }, { status: error.status ?? 500 });
  }
}

function problem(status: number, detail: string): Response {
  return Response.json({ detail }, { status });
}
