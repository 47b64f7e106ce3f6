import { DurableObject, env } from "cloudflare:workers";
import { defineObject } from "../../../shared/programs/objects/define-object.ts";
import { createRaftObject } from "../../../worker/durable-object/create-raft-object.ts";
import { createRaftWorker } from "../../../worker/front/create-raft-worker.ts";
import { createRaftGroups } from "../../../worker/groups/create-raft-groups.ts";
import { till } from "../../support/remote-object.ts";

const cluster = createRaftWorker();
const groups = createRaftGroups(DurableObject, {
  env,
  machine: till,
  authorize: (_, name, method) => name !== "listed" || method === "count",
});
const local = createRaftGroups(DurableObject, {
  env,
  path: "/local",
  machine: defineObject({ initial: () => ({}), commands: { add: () => 1 } }),
});

export class RaftObject extends createRaftObject(DurableObject, { stateMachine: () => till.create() }) {}
export class RaftGroup extends groups.Member {}

export default {
  fetch(request: Request, bindings: object): Promise<Response> {
    const { pathname } = new URL(request.url);
    if (pathname.startsWith("/local/")) return local.fetch(request);
    return pathname.startsWith("/g/") ? groups.fetch(request) : cluster.fetch(request, bindings);
  },
};
