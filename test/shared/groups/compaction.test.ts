import { expect, test } from "vitest";
import { createClient } from "../../../exports/client.ts";
import { createRaftGroups } from "../../../exports/worker.ts";
import { pause, VirtualPlatform } from "../../support/virtual/platform.ts";

test("a group has compacted its log after 450 writes, and still shows the newest hundred", {
  tags: "long",
}, async () => {
  const platform = new VirtualPlatform();
  const groups = createRaftGroups(class {}, { env: platform.env });
  platform.Class = groups.Member;
  const client = createClient({ nodes: ["https://example.com/g/room"], fetch: groups.fetch });
  const { log } = await platform.run(async () => {
    for (let round = 0; round < 15; round++)
      await Promise.all(Array.from({ length: 30 }, (_, n) => client.put(`key${n}`, String(round))));
    await pause(5000);
    return await client.status({ log: "all" });
  });
  expect(log.length).toBeGreaterThanOrEqual(100);
  expect(log.length).toBeLessThan(300);
});
