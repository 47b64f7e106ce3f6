import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { expect } from "vitest";
import { RELEASE } from "../../shared/release.ts";
import { CHECKOUT, NODE, test } from "../support/process/sandbox-test.ts";

/**
 * Tests that a bundled application runs without Raft Lite's package.json, without node_modules, and (as CommonJS) without
 * `import.meta`.
 */

const PROGRAM = `
  import { defineObject } from "raft-lite";
  import { createClient } from "raft-lite/client";
  import { startNode } from "raft-lite/node-host";

  async function main() {
    const store = await startNode({ id: "A", port: 0, dataDir: "store" });
    await createClient({ nodes: [store.url] }).put("x", "5");
    const get = async (path, accept = "*/*") => (await fetch(store.url + path, { headers: { accept } })).text();
    const [value, page, metrics] = [await get("/v1/kv/x?raw"), await get("/", "text/html"), await get("/metrics")];
    await store.stop();

    const tally = defineObject({ initial: () => ({ count: 0 }), commands: { add: (state, by) => (state.count += by) } });
    const own = await startNode({ id: "A", port: 0, dataDir: "own", stateMachine: tally.create() });
    const { result } = await own.execute(tally.commands.add(2));
    await own.stop();
    console.log(JSON.stringify({ value, page: page.slice(0, 15).toLowerCase(), metrics, result }));
  }
  main();`;

test.for([
  { format: "cjs", file: "app.cjs", minify: false },
  { format: "esm", file: "app.mjs", minify: true },
] as const)(
  "`startNode` works after esbuild --bundle --format=$format",
  async ({ format, file, minify }, { sandbox }) => {
    const { directory } = sandbox;
    writeFileSync(join(directory, "package.json"), '{"private":true}');
    const entry = (name: string) => join(CHECKOUT, `exports/${name}.ts`);
    const { warnings } = await build({
      stdin: { contents: PROGRAM, resolveDir: directory },
      alias: {
        "raft-lite": entry("main"),
        "raft-lite/client": entry("client"),
        "raft-lite/node-host": entry("node-host"),
      },
      ...{
        bundle: true,
        platform: "node",
        format,
        minify,
        outfile: join(directory, file),
        logLevel: "silent",
      },
    });
    expect(warnings).toEqual([]);
    const app = sandbox.run("app", NODE, [file]);
    expect((await app.ended()).code).toBe(0);
    expect(JSON.parse(app.stdout)).toEqual({
      ...{ value: "5", page: "<!doctype html>", result: 2 },
      metrics: expect.stringContaining(`"${RELEASE}"`),
    });
    expect((await sandbox.raftLite("verify", ["verify", "store"]).ended()).code).toBe(0);
  },
);
