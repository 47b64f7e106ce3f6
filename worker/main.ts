import { DurableObject, env } from "cloudflare:workers";
import { createRaftObject } from "./durable-object/create-raft-object.ts";
import { createRaftWorker } from "./front/create-raft-worker.ts";
import { createRaftGroups } from "./groups/create-raft-groups.ts";
import { isForGroups } from "./groups/is-for-groups.ts";

const cluster = createRaftWorker();
const groups = createRaftGroups(DurableObject, { env });

/** One node of the cluster. */
export class RaftObject extends createRaftObject(DurableObject) {}

/** One member of a group. */
export class RaftGroup extends groups.Member {}

export default {
  ...cluster,
  fetch: (request: Request, bindings: object): Promise<Response> =>
    isForGroups(request, bindings) ? groups.fetch(request) : cluster.fetch(request, bindings),
};
