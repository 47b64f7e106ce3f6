import { expect, it } from "vitest";
import { createClient } from "../../../shared/client/client.ts";
import { expectEverydayCalls } from "../../support/everyday-calls.ts";
import { ORIGIN } from "../support/cluster.ts";
import { Stage } from "../support/stage.ts";

it("the everyday calls work in a group, from a client inside a Worker", async () => {
  const { groups } = new Stage();
  await expectEverydayCalls(
    createClient({ nodes: [`${ORIGIN}/g/room`], fetch: (request) => groups.fetch(request) }),
  );
});

it("leadership of an evicted group moves to the named member", async () => {
  const stage = new Stage();
  await stage.put("x", "1");
  await stage.evict();
  const reply = await stage.ask("/g/room/v1/operator/raft/transfer-leader?id=C", { method: "POST" });
  expect([reply.status, reply.json()]).toEqual([200, { Success: true }]);
  expect([(await stage.status("C")).state, await stage.get("x")]).toEqual(["Leader", "1"]);
});
