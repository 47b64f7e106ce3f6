import { reset } from "cloudflare:test";
import { expect, it } from "vitest";
import { ask } from "./support/cluster.ts";

it("a cluster starts afresh after each reset(), which ends its objects in the middle of their work", async () => {
  for (let round = 0; round < 4; round++) {
    const reply = await ask("/v1/kv/key?cas=0&timeout=20s", { method: "PUT", body: "value" });
    expect([round, reply.text.trim()]).toEqual([round, "true"]);
    await reset();
  }
});
