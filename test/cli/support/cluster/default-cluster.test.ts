import { cpSync, writeFileSync } from "node:fs";
import { expect, onTestFinished } from "vitest";
import { announceCluster, defaultAddresses } from "../../../../cli/support/cluster/default-cluster.ts";
import type { Sandbox } from "../../../support/process/sandbox-test.ts";
import { test } from "../../../support/process/sandbox-test.ts";

const FIRST = ["127.0.0.1:8000"];

/** Enters a directory in which `start` has created a cluster of `nodes`. */
function enter(sandbox: Sandbox, nodes: number): void {
  const before = process.cwd();
  onTestFinished(() => process.chdir(before));
  process.chdir(sandbox.directory);
  writeFileSync(`${sandbox.folder(".raft-lite")}/cluster.json`, JSON.stringify({ nodes }));
}

test.for([1, 3, 5])("commands call all %i nodes of a running `start`", (nodes, { sandbox }) => {
  enter(sandbox, nodes);
  expect(defaultAddresses()).toEqual(FIRST);
  announceCluster(".raft-lite", "127.0.0.1", 8000);
  expect(defaultAddresses()).toEqual(Array.from({ length: nodes }, (_, at) => `127.0.0.1:800${at}`));
});

test.for([
  [".raft-lite", "127.0.0.1", 9000],
  [".raft-lite", "127.0.0.2", 8000],
  ["other", "127.0.0.1", 8000],
] as const)("no other port is tried for a `start` in %s on %s:%i", ([directory, host, port], { sandbox }) => {
  enter(sandbox, 3);
  announceCluster(sandbox.folder(directory), host, port);
  expect(defaultAddresses()).toEqual(FIRST);
});

test("no other port is tried for the files that an earlier `start` left, or for damaged ones", ({
  sandbox,
}) => {
  enter(sandbox, 3);
  announceCluster(sandbox.folder("earlier"), "127.0.0.1", 8000);
  writeFileSync(".raft-lite/default-ports.lock", "not a database");
  expect(defaultAddresses()).toEqual(FIRST);
  // Windows cannot copy a locked file.
  if (process.platform === "win32") writeFileSync(".raft-lite/default-ports.lock", "");
  else cpSync("earlier", ".raft-lite", { recursive: true });
  expect(defaultAddresses()).toEqual(FIRST);
});
