import { DurableObject, env } from "cloudflare:workers";
import { createRaftGroups } from "raft-lite/worker";
import { show } from "./show.ts";

/** Every name that is written becomes three billed objects, so the public cannot choose names. */
export const NAMES = ["friday", "saturday"];
const PUBLIC_METHODS = ["seats", "hold", "book"];

export const shows = createRaftGroups(DurableObject, {
  env,
  binding: "SHOWS",
  machine: show,
  alarm: (group) => group.expire(),
  // The other routes under /g can delete a show, or download it.
  authorize: (request, name, method = "") =>
    (NAMES.includes(name) && PUBLIC_METHODS.includes(method)) || isAdmin(request),
});

/** Without the secret ADMIN_TOKEN no request is an admin's. */
function isAdmin({ headers }: Request): boolean {
  const { ADMIN_TOKEN } = env as Env & { ADMIN_TOKEN?: string };
  if (!ADMIN_TOKEN) return false;
  const given = new TextEncoder().encode(headers.get("authorization") ?? "");
  const wanted = new TextEncoder().encode(`Bearer ${ADMIN_TOKEN}`);
  return given.length === wanted.length && crypto.subtle.timingSafeEqual(given, wanted);
}
