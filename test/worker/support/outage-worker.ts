import { DurableObject } from "cloudflare:workers";
import { createRaftObject } from "../../../worker/durable-object/create-raft-object.ts";
import { createRaftWorker } from "../../../worker/front/create-raft-worker.ts";

/** A Worker whose `/write` calls a Durable Object's method. `/down?id=C` makes node C unreachable, and `/down` undoes that. */

/**
 * The id of the unreachable node. A variable suffices, because the Worker and its Durable Objects share an isolate under
 * Miniflare.
 */
let down: string | null = null;

export class RaftObject extends createRaftObject(DurableObject) {
  constructor(ctx: DurableObjectState, env: object) {
    if (ctx.id.name === down) ctx.abort("this place is down");
    super(ctx, env as never);
  }

  async write(): Promise<string> {
    await this.node.execute("SET x=1", { timeoutMs: 30_000 });
    return this.node.id;
  }
}

const cluster = createRaftWorker();
/** A separate Worker for `/write`, so that the test's status requests do not affect what it knows about the nodes. */
const caller = createRaftWorker();

export default {
  async fetch(
    request: Request,
    env: { readonly RAFT: DurableObjectNamespace<RaftObject> },
  ): Promise<Response> {
    const { pathname, searchParams } = new URL(request.url);
    if (pathname === "/write")
      return new Response(await caller.call(env, (node) => node.write()).catch(() => "!"));
    if (pathname !== "/down") return await cluster.fetch(request, env);
    down = searchParams.get("id");
    return new Response("done");
  },
};
