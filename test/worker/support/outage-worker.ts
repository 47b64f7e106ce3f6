import { DurableObject } from "cloudflare:workers";
import { createRaftObject } from "../../../worker/durable-object/create-raft-object.ts";
import { createRaftWorker } from "../../../worker/front/create-raft-worker.ts";

/** A Worker whose `/write` calls a method, and whose objects can be made unreachable by `/down?id=C` until `/down`. */

/** The Worker and its objects share an isolate under Miniflare. */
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
/** It learns nothing from the requests by which a test looks at the nodes. */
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
