import { DurableObject } from "cloudflare:workers";
import worker from "../../../worker/main.ts";

/** The unchanged Worker, plus an ordinary Durable Object at `PUT /plain/KEY` as a baseline for comparison. */

export { RaftObject } from "../../../worker/main.ts";

export class PlainObject extends DurableObject {
  constructor(state: DurableObjectState, env: Cloudflare.Env) {
    super(state, env);
    state.storage.sql.exec(
      "CREATE TABLE IF NOT EXISTS pairs (key TEXT PRIMARY KEY, value BLOB) WITHOUT ROWID",
    );
  }

  put(key: string, value: ArrayBuffer): void {
    const upsert = "INSERT INTO pairs VALUES (?1, ?2) ON CONFLICT DO UPDATE SET value = ?2";
    this.ctx.storage.sql.exec(upsert, key, value);
  }
}

export default {
  async fetch(
    request: Request,
    env: { readonly PLAIN: DurableObjectNamespace<PlainObject> },
  ): Promise<Response> {
    const [, key] = request.url.split("/plain/");
    if (key === undefined) return await worker.fetch(request, env);
    await env.PLAIN.getByName("plain").put(key, await request.arrayBuffer());
    return new Response("true");
  },
};
