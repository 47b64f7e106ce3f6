import { DurableObject, env } from "cloudflare:workers";
import { createRaftGroups } from "raft-lite/worker";
import { show } from "./show.ts";
import { isAdmin, userOf } from "./users.ts";

/** Each name that is written to creates three billed Durable Objects, so the public may use only these names. */
export const NAMES = ["friday", "saturday"];
/** The methods whose argument names a user in `who`. */
const USER_METHODS = ["hold", "book", "mine"];

export const shows = createRaftGroups(DurableObject, {
  env,
  binding: "SHOWS",
  machine: show,
  alarm: (group) => group.expire(),
  backups: { bucket: "COPIES", keepMs: 30 * 86_400_000 },
  async authorize(request, name, method = "", argument) {
    // "all" also opens the routes that delete or download a show.
    if (isAdmin(request)) return "all";
    if (!NAMES.includes(name)) return false;
    if (method === "seats") return true;
    if (!USER_METHODS.includes(method)) return false;
    const user = await userOf(request);
    // No schema has checked the argument yet, so it can be any value.
    return user !== undefined && user === ((await argument()) as { who?: unknown } | null)?.who;
  },
});
