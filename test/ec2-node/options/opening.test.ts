import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, vi } from "vitest";
import { nodeCommand } from "../../../cli/commands/node-command.ts";
import { startCommand } from "../../../cli/commands/start-command.ts";
import type { NodeFlags } from "../../../cli/node/process-settings.ts";
import { readProcessSettings } from "../../../cli/node/process-settings.ts";
import type { StartFlags } from "../../../cli/start/start-options.ts";
import { readStartOptions } from "../../../cli/start/start-options.ts";
import { readStartNodeOptions } from "../../../ec2-node/start-node-options.ts";
import { test } from "../../support/process/sandbox-test.ts";

const token = "the-token-of-this-test-cluster";

function ofCommand(words: readonly string[]) {
  const command = nodeCommand().action(() => {});
  command.parse(["--id", "A", ...words], { from: "user" });
  return readProcessSettings(command.opts<NodeFlags>(), process.env);
}

function ofStart(words: readonly string[]) {
  const command = startCommand().action(() => {});
  return readStartOptions(command.parse(words, { from: "user" }).opts<StartFlags>());
}

const ofProgram = (options: object) => readStartNodeOptions({ id: "A", dataDir: "data", ...options });

function tokenFileIn(directory: string): string {
  const file = join(directory, "token");
  writeFileSync(file, token, { mode: 0o600 });
  return file;
}

test.for([
  [undefined, true],
  ["127.0.0.1", true],
  ["10.0.0.1", true],
  ["raft.example", true],
  ["::1", true],
  ["0.0.0.0", false],
  ["::", false],
  ["[::]", false],
] as const)("without tokens, a node on the host %s is protected: %s", ([host, isProtected]) => {
  const words = host === undefined ? [] : ["--host", host];
  for (const settings of [ofCommand(words), ofStart(words), ofProgram({ host })])
    expect(settings.isProtected).toBe(isProtected);
  const opened = [...words, "--no-auth"];
  for (const settings of [ofCommand(opened), ofStart(opened), ofProgram({ host, noAuth: true })])
    expect(settings.isProtected).toBe(false);
  for (const { args } of ofStart(opened).nodes) expect(ofCommand(args.slice(1)).isProtected).toBe(false);
});

test.for([
  ["1", false],
  ["0", true],
  ["", true],
] as const)("with RAFT_NO_AUTH=%s, a node is protected: %s", ([value, isProtected]) => {
  vi.stubEnv("RAFT_NO_AUTH", value);
  expect(ofCommand([]).isProtected).toBe(isProtected);
});

test("tokens override RAFT_NO_AUTH, and conflict with the flag and the option", ({ sandbox }) => {
  const words = ["--token-file", tokenFileIn(sandbox.directory)];
  expect(ofCommand(words).warning).toBeUndefined();
  vi.stubEnv("RAFT_NO_AUTH", "1");
  expect(ofCommand(words)).toMatchObject({ token, warning: expect.stringContaining("RAFT_NO_AUTH") });
  expect(() => ofCommand([...words, "--no-auth"])).toThrow("--no-auth cannot be combined with --token-file");
  vi.stubEnv("RAFT_TOKEN_FILE", words[1]);
  expect(() => ofCommand(["--no-auth"])).toThrow("cannot be combined");
  expect(() => ofProgram({ token, noAuth: true })).toThrow("noAuth cannot be combined with token");
  expect(ofProgram({ token, noAuth: false }).token).toBe(token);
});

describe("startNode", () => {
  test("rejects an undefined token only if the node would be open", () => {
    for (const opening of [{ host: "0.0.0.0" }, { host: "::" }, { noAuth: true }])
      expect(() => ofProgram({ ...opening, token: undefined })).toThrow("token is undefined");
    for (const host of [undefined, "10.0.0.1"])
      expect(ofProgram({ host, token: undefined }).isProtected).toBe(true);
  });

  test("rejects a noAuth that is not a boolean", () => {
    expect(() => ofProgram({ noAuth: "false" })).toThrow("noAuth must be true or false");
  });
});

test("with the Dockerfile's variables, a node needs tokens or must be opened", async ({ sandbox }) => {
  const dockerfile = readFileSync(new URL("../../../deploy/Dockerfile", import.meta.url), "utf8");
  for (const [, name, value] of dockerfile.matchAll(/^ENV (\w+)=(.*)$/gm)) vi.stubEnv(name!, value);
  for (const words of [[], ["--host", "127.0.0.1"]])
    expect(() => ofCommand(words)).toThrow(/RAFT_TOKEN_FILE.*RAFT_NO_AUTH=1/);
  for (const words of [["--no-auth"], ["--host", "::"], ["--token-file", tokenFileIn(sandbox.directory)]])
    expect(ofCommand(words).isProtected).toBe(false);
  // `start` refuses this variable next, so that a missing check fails the test instead of starting a cluster.
  vi.stubEnv("RAFT_TOKEN_FILE", "token");
  await expect(startCommand().parseAsync([], { from: "user" })).rejects.toThrow("pass --no-auth");
});
