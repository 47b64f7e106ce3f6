import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { startCommand } from "../../../cli/commands/start-command.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { filesIn, said, startInProcess } from "../in-process.ts";

test.for([
  ['{"nodes":5}', [], "contains a 5-node cluster, not a 3-node cluster"],
  ['{"nodes":3}', ["--nodes", "1"], "contains a 3-node cluster, not a 1-node cluster"],
  ["damaged", [], "does not contain a valid node count"],
] as const)(
  "if cluster.json is %s, `start` with %j refuses the directory instead of starting afresh",
  { timeout: 30_000 },
  async ([note, words, text], { sandbox }) => {
    const directory = sandbox.folder("cluster");
    writeFileSync(join(directory, "cluster.json"), note);
    writeFileSync(join(sandbox.folder("cluster/A"), "raft.sqlite"), "data");
    const [port] = await sandbox.ports(3);
    const run = startInProcess(startCommand(), ["--port", `${port}`, "--data-dir", directory, ...words]);
    sandbox.atEnd(run.terminate);
    expect(await run.ended).toEqual(said(1, text));
    expect(filesIn(directory)).toEqual({ "cluster.json": note, "A/raft.sqlite": "data" });
  },
);
