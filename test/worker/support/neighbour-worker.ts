import { DurableObject } from "cloudflare:workers";
import worker from "../../../worker/main.ts";

/** The Worker, plus a Durable Object at `/plain/STEPS` that shares only the runtime with the groups. */

export { RaftGroup, RaftObject } from "../../../worker/main.ts";

export class Plain extends DurableObject {
  /** Computes for the number of iterations given in the URL, and stores the request body. */
  override async fetch(request: Request): Promise<Response> {
    const body = await request.text();
    let hash = 0;
    for (let step = Number(request.url.split("/").at(-1)); step > 0; step--)
      hash = Math.imul(hash ^ step, 0x9e3779b1);
    this.ctx.storage.kv.put("key", `${body} ${hash}`);
    return new Response("true");
  }
}

export default {
  fetch(request: Request, env: { readonly PLAIN: DurableObjectNamespace<Plain> }): Promise<Response> {
    const isPlain = new URL(request.url).pathname.startsWith("/plain/");
    return isPlain ? env.PLAIN.getByName("plain").fetch(request) : worker.fetch(request, env);
  },
};
