import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { withClientSetup } from "../../support/client-examples.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { blocksOf } from "./blocks-of.ts";
import { pack, run } from "./project.ts";

/** The oldest Node that the manual promises for the client. The sources and the other tests use a far newer one. */
const OLDEST_NODE = "20.3.0";

test("programs from the client and lock guides run with the installed package on the oldest Node", async ({
  sandbox,
}) => {
  const project = sandbox.folder("hello");
  const binary = `node-${process.platform}-${process.arch}`;
  const packages = [pack(project), `${binary}@${OLDEST_NODE}`];
  run("npm", ["install", "--prefix", project, "--no-audit", "--prefer-offline", ...packages], project);

  const cluster = await sandbox.cluster("ABC");
  cluster.start();
  await cluster.leader();
  const node = join(project, "node_modules", binary, "bin/node");
  const outputOf = async (source: string) => {
    const program = source.replace(/http:\/\/127\.0\.0\.1:800(\d)/g, (_, at) => cluster.nodes[at]!.url);
    writeFileSync(join(project, "app.mjs"), program);
    const app = sandbox.run("app", node, ["app.mjs"], {
      cwd: project,
      env: { NODE_OPTIONS: "", NO_COLOR: "1" },
    });
    expect(await app.ended(60_000)).toEqual({ code: 0, signal: null });
    return app.lines;
  };
  const [keys, ...others] = withClientSetup(blocksOf("docs/guides/client.md", "ts"));
  expect(await outputOf(keys!)).toEqual(["hello", "true", "true", "false", "[ 'dir/a', 'dir/b' ]", "null"]);
  expect(await outputOf(others.find((program) => program.includes("client.watch("))!)).toEqual([
    "red",
    "blue",
  ]);
  expect(await outputOf(blocksOf("docs/guides/locks.md", "ts")[0]!)).toEqual(["null", "true", "null"]);
});
