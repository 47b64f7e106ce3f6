// src/shows.ts
import { DurableObject, env } from "cloudflare:workers";
import { createRaftGroups } from "raft-lite/worker";
import { show } from "./show.ts";

export const shows = createRaftGroups(DurableObject, {
  env,
  binding: "SHOWS",
  machine: show,
  alarm: (group, name) => group.expire(),
});
