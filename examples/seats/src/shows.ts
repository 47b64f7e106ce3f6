import { DurableObject, env } from "cloudflare:workers";
import { createRaftGroups } from "raft-lite/worker";
import { show } from "./show.ts";

/** Each name that is written to creates three billed Durable Objects, so the public may use only these names. */
export const NAMES = ["friday", "saturday"];
const PUBLIC_METHODS = ["seats", "hold", "book"];

export const shows = createRaftGroups(DurableObject, {
  env,
  binding: "SHOWS",
  machine: show,
  alarm: (group) => group.expire(),
  // All other routes under /g need the admin token, because they can delete or download a show.
  authorize: (request, name, method = "") =>
    (NAMES.includes(name) && PUBLIC_METHODS.includes(method)) || isAdmin(request),
});

/** Whether the request carries the secret ADMIN_TOKEN. Always false if that secret is not set. */
function isAdmin({ headers }: Request): boolean {
  const { ADMIN_TOKEN } = env as Env & { ADMIN_TOKEN?: string };
  if (!ADMIN_TOKEN) return false;
  const given = new TextEncoder().encode(headers.get("authorization") ?? "");
  const wanted = new TextEncoder().encode(`Bearer ${ADMIN_TOKEN}`);
  return given.length === wanted.length && crypto.subtle.timingSafeEqual(given, wanted);
}
