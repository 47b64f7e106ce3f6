import { describe, expect } from "vitest";
import { kvCommand } from "../../../../cli/commands/kv-command.ts";
import { test } from "../../../support/process/sandbox-test.ts";
import { runInProcess, startNodeIn } from "../../in-process.ts";

const kv = (url: string, ...words: string[]) => runInProcess(kvCommand(), [...words, "--timeout", "1s"], url);

describe("a command that reaches no node", { tags: "long" }, () => {
  test("names the refused address and the remedy", async ({ sandbox }) => {
    const host = `127.0.0.1:${(await sandbox.ports(1))[0]}`;
    expect(await kv(host, "get", "a")).toEqual({
      code: 1,
      stdout: "",
      stderr: `raft-lite: cannot connect to http://${host} (connection refused). Start a node, or pass its address with --url\n`,
    });
  });

  test("says that a plain node does not use TLS, and does not doubt the write's outcome", async ({
    sandbox,
  }) => {
    const { host } = new URL((await startNodeIn(sandbox, "A")).url);
    expect((await kv(`https://${host}`, "put", "a", "b")).stderr).toBe(
      `raft-lite: cannot connect to https://${host} (it speaks plain HTTP, not TLS; try http://)\n`,
    );
  });
});

test("a usage error states its cause, and points to --help instead of listing the flags", async () => {
  const { code, stderr } = await kv("8001", "get", "a");
  expect([code, ...stderr.split("\n")]).toEqual([
    2,
    'raft-lite: RAFT_ADDRESS: invalid address "8001"; use 127.0.0.1:8001',
    expect.stringMatching(/^Run '.* kv get --help' for usage\.$/),
    "",
  ]);
});

test.for([["--token", "abc"], ["--token=abc"]])(
  "%j advises --token-file, and hides the token",
  async (words) => {
    const { stderr } = await kv("127.0.0.1:1", "get", "a", ...words);
    expect(stderr).toContain("pass --token-file FILE");
    expect(stderr).not.toMatch(/abc|hyphen/);
  },
);
