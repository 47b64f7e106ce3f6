import { DurableObject } from "cloudflare:workers";
import { defineObject } from "raft-lite";
import { createRaftObject, createRaftWorker } from "raft-lite/worker";

const counter = defineObject({
  initial: () => ({ count: 0 }),
  commands: { add: (state, by: number) => (state.count += by) },
});

export class Node extends createRaftObject(DurableObject<Env>, {
  stateMachine: () => counter.create(),
  async fetch(request, node) {
    if (new URL(request.url).pathname !== "/count") return undefined;
    return Response.json(await node.read(({ state }) => state.count));
  },
}) {
  async add(by: number): Promise<number> {
    return (await this.node.execute(counter.commands.add(by))).result;
  }
}

interface Env {
  RAFT: DurableObjectNamespace<Node>;
}

const cluster = createRaftWorker({ path: "/raft", routes: ["count"] });

export default {
  async fetch(request, env) {
    if (new URL(request.url).pathname.startsWith("/raft/")) return await cluster.fetch(request, env);
    if (request.method !== "POST") return new Response("Send a POST", { status: 405, headers: { allow: "POST" } });
    return new Response(`You are visitor ${await cluster.call(env, (node) => node.add(1))}`);
  },
} satisfies ExportedHandler<Env>;
