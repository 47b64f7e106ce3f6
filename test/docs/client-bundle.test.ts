import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { blocksOf } from "../package/tarball/blocks-of.ts";
import { run } from "../package/tarball/project.ts";
import { CHECKOUT, NODE, test } from "../support/process/sandbox-test.ts";

/** Runs the embedding guide's esbuild line, and then the bundle, in a folder without node_modules. */

const LINE = blocksOf("docs/guides/embedding.md", "sh").find((block) => block.startsWith("esbuild "))!;

// The program has a `createRequire` of its own, with which the banner must not collide.
const PROGRAM = `
  import { createRequire } from "node:module";
  import { createClient } from ${JSON.stringify(join(CHECKOUT, "exports/client-node.ts"))};
  import { startNode } from ${JSON.stringify(join(CHECKOUT, "exports/node-host.ts"))};

  const node = await startNode({ id: "A", port: 0, dataDir: "store", log() {} });
  const client = createClient({ nodes: [node.url] });
  await client.put("x", "5");
  console.log((await client.get("x")).text(), typeof createRequire);
  await node.stop();`;

function bundleAndRun(directory: string, line: string): string {
  writeFileSync(join(directory, "app.ts"), PROGRAM);
  run("sh", ["-ec", `"${CHECKOUT}"/node_modules/.bin/${line}`], directory);
  return run(NODE, ["app.mjs"], directory);
}

test("an ESM bundle of `raft-lite/client/node` works with the guide's banner", { tags: "long" }, ({
  sandbox,
}) => {
  expect(bundleAndRun(sandbox.directory, LINE)).toBe("5 function\n");
});

test("without the banner, the bundle fails with the error that the guide names", { tags: "long" }, ({
  sandbox,
}) => {
  expect(() => bundleAndRun(sandbox.directory, LINE.replace(/ --banner.*/, ""))).toThrow(
    'Dynamic require of "node:assert" is not supported',
  );
});
