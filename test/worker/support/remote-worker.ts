import { DurableObject, env } from "cloudflare:workers";
import { connect, watch } from "../../../exports/client.ts";
import type { ClientError } from "../../../shared/client/errors.ts";
import { defineObject } from "../../../shared/programs/objects/define-object.ts";
import { createRaftObject } from "../../../worker/durable-object/create-raft-object.ts";
import { createRaftWorker } from "../../../worker/front/create-raft-worker.ts";
import { createRaftGroups } from "../../../worker/groups/create-raft-groups.ts";
import { till } from "../../support/remote-object.ts";

const cluster = createRaftWorker();
const groups = createRaftGroups(DurableObject, {
  env,
  machine: till,
  authorize: (_, name, method) => (name === "listed" ? method === "count" : "all"),
});
const local = createRaftGroups(DurableObject, {
  env,
  path: "/local",
  machine: defineObject({ initial: () => ({}), commands: { add: () => 1 } }),
});

export class RaftObject extends createRaftObject(DurableObject, { stateMachine: () => till.create() }) {}
export class RaftGroup extends groups.Member {}

/** Uses the client over a service binding, with its `fetch` wrapped or, wrongly, detached. */
async function callOverBinding(service: Fetcher, isDetached: boolean): Promise<Response> {
  const fetch = isDetached ? service.fetch : (request: Request) => service.fetch(request);
  const handle = connect<typeof till>({ nodes: ["https://service/g/bound"], fetch });
  try {
    const counts = watch(handle, "count");
    const seen = [await handle.add(1), (await counts.next()).value];
    const [next] = await Promise.all([counts.next(), handle.add(1)]);
    await counts.return();
    return Response.json([...seen, next.value]);
  } catch (error) {
    const { code, outcome, message, attempts } = error as ClientError;
    return Response.json({ code, outcome, message, attempts: attempts.length });
  }
}

export default {
  fetch(request: Request, bindings: object): Promise<Response> {
    const { pathname } = new URL(request.url);
    if (pathname.startsWith("/binding/"))
      return callOverBinding((bindings as { SELF: Fetcher }).SELF, pathname === "/binding/detached");
    if (pathname.startsWith("/local/")) return local.fetch(request);
    return pathname.startsWith("/g/") ? groups.fetch(request) : cluster.fetch(request, bindings);
  },
};
