import { DurableObject, env } from "cloudflare:workers";
import { createClient } from "raft-lite/client";
import { createRaftGroups } from "raft-lite/worker";

const stores = createRaftGroups(DurableObject, { env, binding: "STORES" });
export class Store extends stores.Member {}
const client = createClient({ nodes: ["https://stores/g/main"], fetch: stores.fetch });

async function sendInvoice(): Promise<Response> {
  const lock = await client.lock("locks/invoice", { timeoutMs: 10_000 });
  try {
    console.log("sending");
    await scheduler.wait(2000, { signal: lock.lost }); // Your work.
    return new Response("sent");
  } finally {
    await lock.release();
  }
}

export default {
  fetch(_request, _env, ctx) {
    const job = sendInvoice();
    ctx.waitUntil(job);
    return job;
  },
} satisfies ExportedHandler;
