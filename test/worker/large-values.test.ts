import { expect, it } from "vitest";
import { createClient } from "../../shared/client/client.ts";
import { ORIGIN } from "./support/cluster.ts";
import { Stage } from "./support/stage.ts";

it("the client stores and updates a value of 1 MiB in a group", async () => {
  const { groups } = new Stage();
  const client = createClient({ nodes: [`${ORIGIN}/g/room`], fetch: (request) => groups.fetch(request) });
  const value = '"'.repeat(1 << 20);
  const { modifyIndex } = await client.put("big/", value);
  expect(await client.get("big/")).toMatchObject({ modifyIndex });
  await client.update("big/", (entry) => entry!.text().replace('"', "x"));
  expect((await client.get("big/"))!.text() === `x${value.slice(1)}`).toBe(true);
});
