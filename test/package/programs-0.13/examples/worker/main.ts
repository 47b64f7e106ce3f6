import { DurableObject } from "cloudflare:workers";
import { createRaftObject, createRaftWorker } from "raft-lite/worker";
import { tally } from "../tally.ts";

/** A tally on three Durable Objects. Each Durable Object is named after its node's id. */
export class Tally extends createRaftObject(DurableObject, {
  binding: "TALLY",
  stateMachine: () => tally.create(),
  // An extra route. The node's own routes remain: POST /command accepts `add {"client":"me","number":1,"by":5}`.
  async fetch({ url, method }, node) {
    if (method !== "GET" || new URL(url).pathname !== "/tally") return undefined;
    return Response.json(await node.read(({ state: { count, queue } }) => ({ count, queue })));
  },
}) {
  /** An RPC method for the Worker's own code: `cluster.call(env, (node) => node.add("me", 1, 5))`. */
  async add(client: string, number: number, by: number): Promise<number> {
    return (await this.node.execute(tally.commands.add({ client, number, by }))).result;
  }
}

interface Env {
  readonly TALLY: DurableObjectNamespace<Tally>;
}

const cluster = createRaftWorker({ binding: "TALLY", path: "/raft", routes: ["tally"] });

export default {
  async fetch(request, env) {
    const { pathname, searchParams } = new URL(request.url);
    if (pathname === "/raft" || pathname.startsWith("/raft/")) return await cluster.fetch(request, env);
    if (request.method !== "POST" || pathname !== "/visit")
      return new Response("POST /visit", { status: 404 });
    // A visitor that retries with the same number is counted once.
    const visitor = searchParams.get("visitor") ?? "";
    const number = Number(searchParams.get("number"));
    const visits = await cluster.call(env, (node) => node.add(visitor, number, 1), { retryUnknown: true });
    return Response.json({ visits });
  },
} satisfies ExportedHandler<Env>;
