import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect } from "vitest";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";

const CLIENT = pathToFileURL(join(CHECKOUT, "exports/client-node.ts")).href;

test("the Node client watches a key without `Promise.withResolvers`, which Node 20 lacks", {
  tags: "long",
}, async ({ sandbox }) => {
  const [port] = (await sandbox.ports(1)) as [number];
  await sandbox
    .node({ id: "A", port, words: [] })
    .start()
    .line(/Started on port/);
  const program = `
    delete Promise.withResolvers;
    const { createClient } = await import("${CLIENT}");
    const client = createClient({ nodes: ["http://127.0.0.1:${port}"] });
    await client.put("x", "5");
    for await (const { entry } of client.watch("x")) {
      console.log(entry.text());
      break;
    }`;
  const watcher = sandbox.run("watcher", NODE, ["--input-type=module", "-e", program]);
  await watcher.ended();
  expect(watcher.lines).toEqual(["5"]);
});
