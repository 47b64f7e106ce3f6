import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Command } from "commander";
import { expect, vi } from "vitest";
import { kvCommand } from "../../../../cli/commands/kv-command.ts";
import { lockCommand } from "../../../../cli/commands/lock-command.ts";
import { nodeCommand } from "../../../../cli/commands/node-command.ts";
import { serviceCommand } from "../../../../cli/commands/service-command.ts";
import { statusCommand } from "../../../../cli/commands/status-command.ts";
import {
  refuseEssentialMisses,
  warnOfMisspeltVariables,
} from "../../../../cli/support/arguments/misspelt-variables.ts";
import { CHECKOUT } from "../../../support/process/sandbox.ts";
import { test } from "../../../support/process/sandbox-test.ts";
import { said, startInProcess } from "../../in-process.ts";

function warnings(variables: Record<string, string>, ...commands: Command[]): string[] {
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(name, value);
  const lines: string[] = [];
  using _warn = vi.spyOn(console, "warn").mockImplementation((line) => lines.push(line));
  commands.forEach(warnOfMisspeltVariables);
  commands.forEach(refuseEssentialMisses);
  return lines;
}

test.each([
  ["RAFT_PEER", "RAFT_PEERS"],
  ["raftPeers", "RAFT_PEERS"],
  ["RAFT_LITE_PEERS", "RAFT_PEERS"],
  ["RATF_PEERS", "RAFT_PEERS"],
  ["RAFT_DATADIR", "RAFT_DATA_DIR"],
  ["RAFT_DATA_DRI", "RAFT_DATA_DIR"],
  ["RAFT_DATA", "RAFT_DATA_DIR"],
  ["RAFT_DATA_FOLDER", "RAFT_DATA_DIR"],
  ["RAFT_JOIN_URL", "RAFT_JOIN"],
  ["RAFT_JOIN_ADDR", "RAFT_JOIN"],
  ["RAFT_AUTOJOIN", "RAFT_AUTO_JOIN"],
  ["RAFT_JION", "RAFT_JOIN"],
])("%s is a usage error that names %s", async (name, meant) => {
  // The port is invalid, so that no node starts if the variable is overlooked.
  for (const command of [nodeCommand(), serviceCommand()])
    expect(await startInProcess(command, ["--id", "A", "--port", "x"], { [name]: "1" }).ended).toEqual(
      said(2, `raft-lite: environment variable ${name} is not recognized; did you mean ${meant}?`),
    );
});

test.each([
  ["RAFT_LITE_PORT", "RAFT_PORT"],
  ["RAFT_NODE_ID", "RAFT_ID"],
  ["RAFT_SECERT", "RAFT_SECRET"],
  ["RAFT_TLS_CERT_FILE", "RAFT_TLS_CERT"],
])("the warning for the misspelt environment variable %s suggests %s", (name, meant) => {
  expect(warnings({ [name]: "1" }, nodeCommand())).toEqual([
    `raft-lite: Warning: environment variable ${name} is not recognized; did you mean ${meant}?`,
  ]);
});

test("a command warns of a misspelt variable, and its subcommand does not repeat the warning", () => {
  const [kv, variables] = [kvCommand(), { RAFT_CA_FILE: "ca.pem" }];
  expect(warnings(variables, kv)).toEqual([expect.stringContaining("RAFT_CA?")]);
  expect(warnings(variables, kv.commands[0]!)).toEqual([]);
});

test.each(["RAFT_ADRESS", "RAFT_ADDR", "RAFT_LITE_ADDRESS", "RAFT_ADDRESSES"])(
  "%s is a usage error that names RAFT_ADDRESS",
  async (name) => {
    // The URL is invalid, so that nothing is sent if the variable is overlooked.
    const commands = [
      [kvCommand(), "delete --prefix app/"],
      [lockCommand(), "job true"],
      [statusCommand(), "--json"],
    ] as const;
    for (const [command, line] of commands)
      expect(
        await startInProcess(command, ["--url", "", ...line.split(" ")], { [name]: "a:1" }).ended,
      ).toEqual(
        said(2, `raft-lite: environment variable ${name} is not recognized; did you mean RAFT_ADDRESS?`),
      );
  },
);

test("documented variables and those of other programs cause no warning", () => {
  const pages = ["docs/reference/cli.md", "docs/internals/ec2.md"];
  const manual = pages.map((page) => readFileSync(join(CHECKOUT, page), "utf8")).join("\n");
  const names = [...manual.match(/(?<=^\|.*)RAFT_\w+/gm)!, "DRAFT_ID", "RUST_LOG", "REDIS_PORT"];
  const variables = Object.fromEntries(names.map((name) => [name, "1"]));
  expect(warnings(variables, nodeCommand(), serviceCommand(), kvCommand())).toEqual([]);
});

test.each([
  "RAFT",
  "RAFT_LITE",
  "RAFT_PEER",
  "RAFT_PEERS",
  "RAFT_LITE_PEERS",
  "RAFT_JOIN",
  "RAFT_DATA",
  "RAFT_CLIENT",
  "RAFT_0",
  "RAFT_NODE",
])("the variables that Kubernetes sets for the service %s cause no warning or error", (service) => {
  const variables = {
    [`${service}_SERVICE_HOST`]: "10.0.0.1",
    [`${service}_SERVICE_PORT`]: "80",
    [`${service}_SERVICE_PORT_HTTP`]: "80",
    [`${service}_PORT`]: "tcp://10.0.0.1:80",
    [`${service}_PORT_80_TCP`]: "tcp://10.0.0.1:80",
    [`${service}_PORT_80_TCP_ADDR`]: "10.0.0.1",
    [`${service}_PORT_80_TCP_PORT`]: "80",
    [`${service}_PORT_80_TCP_PROTO`]: "tcp",
  };
  expect(warnings(variables, serviceCommand(), kvCommand())).toEqual([]);
});

test.for(["node --id A", "start --nodes 1"])(
  "`raft-lite %s` warns once of a misspelt environment variable and still runs",
  { tags: "long" },
  async (line, { sandbox }) => {
    const [port] = await sandbox.ports(1);
    const env = { ...process.env, RAFT_SECERT: "swordfish", RAFT_CLIENT_PORT: "tcp://127.0.0.1:1" };
    const running = sandbox.raftLite("A", [...line.split(" "), "--host", "127.0.0.1", "--port", `${port}`], {
      env,
    });
    await running.line(/Became Leader/);
    expect((running.stdout + running.stderr).match(/RAFT_SECERT|swordfish/g)).toEqual(["RAFT_SECERT"]);
  },
);
