import { DurableObject, env } from "cloudflare:workers";
import { createRaftGroups } from "raft-lite/worker";
import { show } from "./show.ts";
import { userOf } from "./users.ts";

const shows = createRaftGroups(DurableObject, {
  env,
  binding: "SHOWS",
  machine: show,
  async authorize(request, name, method, argument) {
    if (name !== "friday") return false;
    if (method === "holder") return true;
    if (method !== "book") return false;
    const user = await userOf(request);
    const { who } = ((await argument()) ?? {}) as { who?: unknown };
    return user !== undefined && who === user;
  },
});
export class Show extends shows.Member {}
export default { fetch: (request: Request) => shows.fetch(request) };
