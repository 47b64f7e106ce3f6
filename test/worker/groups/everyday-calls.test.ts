import { it } from "vitest";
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
