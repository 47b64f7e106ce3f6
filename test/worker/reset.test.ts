import { reset } from "cloudflare:test";
import { expect, it } from "vitest";
import { ask } from "./support/cluster.ts";

it("a cluster is empty after each `reset()`, which aborts its busy Durable Objects", async () => {
  for (let round = 0; round < 4; round++) {
    const reply = await ask("/v1/kv/key?cas=0&timeout=20s", { method: "PUT", body: "value" });
    expect([round, reply.text.trim()]).toEqual([round, "true"]);
    await reset();
  }
});
