import { mkdirSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import type { Command } from "commander";
import { expect } from "vitest";
import { backupCommand } from "../../../../cli/commands/backup-command.ts";
import { certsCommand } from "../../../../cli/commands/certs-command.ts";
import { ec2Command } from "../../../../cli/commands/ec2-command.ts";
import { kvCommand } from "../../../../cli/commands/kv-command.ts";
import { labCommand } from "../../../../cli/commands/lab-command.ts";
import { nodeCommand } from "../../../../cli/commands/node-command.ts";
import { restoreCommand } from "../../../../cli/commands/restore-command.ts";
import { startCommand } from "../../../../cli/commands/start-command.ts";
import { verifyCommand } from "../../../../cli/commands/verify-command.ts";
import { checkPath } from "../../../../ec2-node/options/paths.ts";
import { readStartNodeOptions } from "../../../../ec2-node/start-node-options.ts";
import { test } from "../../../support/process/sandbox-test.ts";
import { said, startInProcess } from "../../in-process.ts";

/** Replaces what the command and its subcommands do, so that a path that gets through creates nothing. */
function idle(command: Command): Command {
  command.commands.forEach(idle);
  return command.action(() => undefined);
}

test.each([
  ["--id A --data-dir P", "--data-dir", nodeCommand],
  ["--id A --trace P", "--trace", nodeCommand],
  ["--id A --audit-log P", "--audit-log", nodeCommand],
  ["--id A --tls-key P", "--tls-key", nodeCommand],
  ["--data-dir=P", "--data-dir", startCommand],
  ["P", "FILE", backupCommand],
  ["file --id A --data-dir P", "--data-dir", restoreCommand],
  ["P", "DIR", certsCommand],
  ["first P", "DIR", verifyCommand],
  ["--out P", "--out", labCommand],
  ["import P", "FILE", kvCommand],
  ["get key --token-file P", "--token-file", kvCommand],
  ["token --set P", "--set", ec2Command],
] as const)("`%s` refuses a path with quotes or ~ as %s (case %#)", async (line, name, command) => {
  const run = (path: string) => startInProcess(idle(command()), line.replace("P", path).split(" ")).ended;
  expect(await run('"/data"')).toEqual(
    said(2, `${name}: the path "/data" still has its quotes; use /data\n`),
  );
  expect(await run("~/data")).toEqual(said(2, `use ${homedir()}/data\n`));
  expect(await run("./~/data")).toMatchObject({ code: 0 });
});

test.each([
  ["RAFT_DATA_DIR", "--id A", nodeCommand],
  ["RAFT_SECRET_FILE", "--id A", nodeCommand],
  ["RAFT_CA", "get key", kvCommand],
] as const)("the error names the variable %s", async (name, line, command) => {
  const { ended } = startInProcess(idle(command()), line.split(" "), { [name]: " '/data' " });
  expect(await ended).toEqual(said(2, `${name}: the path '/data' still has its quotes`));
});

test("startNode refuses such paths too", () => {
  expect(() => readStartNodeOptions({ id: "A", dataDir: "~/data" })).toThrow(
    "dataDir: the path ~/data begins",
  );
  expect(() => readStartNodeOptions({ id: "A", dataDir: "data", trace: '"t"' })).toThrow(
    "still has its quotes",
  );
});

test("keys and values are no paths", async () => {
  expect(await startInProcess(idle(kvCommand()), ["put", "~/key", '"value"']).ended).toMatchObject({
    code: 0,
  });
});

test.each([
  ['"/my data"/A', "/my data/A"],
  ["“data”", "data"],
  ["'~/data'", `${homedir()}/data`],
  ["~", homedir()],
])("for %s, the error suggests %s", (path, meant) => {
  expect(() => checkPath("--data-dir", path)).toThrow(`; use ${meant}`);
});

test.each(["~data", "data/~/A", "ann's", "'90s", 'data/"A"', "-"])("the path %s is accepted", (path) => {
  expect(() => checkPath("--data-dir", path)).not.toThrow();
});

test("the error also names the literal path if that exists, because it may hold a node's data", ({
  sandbox,
}) => {
  mkdirSync(join(sandbox.directory, "~/data"), { recursive: true });
  const before = process.cwd();
  process.chdir(sandbox.directory);
  try {
    expect(() => checkPath("--data-dir", "~/data")).toThrow("or ./~/data for the one that exists");
  } finally {
    process.chdir(before);
  }
});
