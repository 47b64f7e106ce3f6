import { runInDurableObject } from "cloudflare:test";
import { expect, it } from "vitest";
import type { RaftObject } from "../../worker/durable-object/create-raft-object.ts";
import { createRaftObject } from "../../worker/durable-object/create-raft-object.ts";
import { ORIGIN, testEnv } from "./support/cluster.ts";

const Node = createRaftObject(class {}) as unknown as new (state: object, env: object) => RaftObject;

it("a node opened by its Durable Object id finds its name in RAFT_NODES, or in its storage", async () => {
  await runInDurableObject(testEnv.PLAIN.getByName("solo"), async (_, state) => {
    for (const RAFT_NODES of ["solo=do", "other=do"]) {
      let held: Promise<unknown> | undefined;
      const nameless = {
        id: { toString: () => state.id.toString() },
        storage: state.storage,
        blockConcurrencyWhile: (work: () => Promise<unknown>) => (held = work()),
      };
      const node = new Node(nameless, { RAFT: testEnv.PLAIN, RAFT_NODES, RAFT_CHAOS: "1" });
      await held;
      const ask = (path: string, method = "POST") => node.fetch(new Request(`${ORIGIN}${path}`, { method }));
      await ask("/chaos/start");
      expect(await (await ask("/status", "GET")).json()).toMatchObject({ node: "solo" });
      await ask("/chaos/stop");
    }
  });
});
