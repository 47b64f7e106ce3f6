import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { run } from "../package/tarball/project.ts";
import { CHECKOUT, NODE, test } from "../support/process/sandbox-test.ts";

const PROGRAM = `
  import { createClient } from ${JSON.stringify(join(CHECKOUT, "exports/client-node.ts"))};
  import { startNode } from ${JSON.stringify(join(CHECKOUT, "exports/node-host.ts"))};

  const node = await startNode({ id: "A", port: 0, dataDir: "store", log() {} });
  const client = createClient({ nodes: [node.url] });
  await client.put("x", "5");
  console.log((await client.get("x")).text());
  await node.stop();`;

test("an ESM bundle of the Node client and a node runs without node_modules", { tags: "long" }, ({
  sandbox,
}) => {
  const { directory } = sandbox;
  writeFileSync(join(directory, "app.ts"), PROGRAM);
  const flags = "--bundle --platform=node --format=esm --outfile=app.mjs";
  run("sh", ["-ec", `"${CHECKOUT}"/node_modules/.bin/esbuild app.ts ${flags}`], directory);
  expect(run(NODE, ["app.mjs"], directory)).toBe("5\n");
});
