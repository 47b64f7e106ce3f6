import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { Client } from "../../../shared/client/client.ts";
import { runRaftLite } from "../../support/process/command-line.ts";
import { Sandbox } from "../../support/process/sandbox-test.ts";

/** What the commands say to a caller whose token is missing, wrong or too weak. */
const sandbox = new Sandbox();
const tokenOf = (name: string) => `${name}-0123456789abcdef0123456789`;
let url: string;

beforeAll(async () => {
  const write = (name: string, text: string) => writeFileSync(join(sandbox.directory, name), text);
  for (const name of ["admin", "app", "wrong"]) write(name, tokenOf(name));
  write("tokens", `admin ${tokenOf("admin")} all\napp ${tokenOf("app")} write:app/\n`);
  write("keys.json", '[{"key":"a","value":""}]');
  const [port] = await sandbox.ports(1);
  url = `http://127.0.0.1:${port}`;
  const words = `node --id A --host 127.0.0.1 --port ${port} --token-file tokens`.split(" ");
  await sandbox.raftLite("A", words).line(/Became Leader/);
});
afterAll(() => sandbox.dispose());

const run = (line: string) => runRaftLite(sandbox, url, line.split(" "));

test.each([
  "kv get a",
  "kv put a 1",
  "kv watch a",
  "kv import keys.json",
  "lock a -- true",
  "locks",
  "locks release a",
  "members",
  "members remove B",
  "command GET",
  "backup a.backup",
  "chaos stop A",
])("`%s` names --token-file after a 401", async (line) => {
  expect(await run(line)).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/^raft-lite: .*; pass --token-file FILE\n$/),
  });
});

test("the advice tells a wrong token from one in a variable that is not read", async () => {
  expect((await run("kv get a --token-file wrong")).stderr).toContain(
    "check the token in the file passed to --token-file",
  );
  vi.stubEnv("RAFT_TOKEN", tokenOf("admin"));
  const { stderr } = await run("kv get a").finally(() => vi.unstubAllEnvs());
  expect(stderr).toContain("--token-file FILE (RAFT_TOKEN is ignored)");
});

test("`status` calls the state unknown after a 401, and not a missing quorum", async () => {
  const { code, stdout } = await run("status");
  expect(code).toBe(1);
  expect(stdout).toMatch(/\nthe cluster's state is unknown: .*requires a token.*--token-file.*\n$/);
  expect(stdout).not.toContain("quorum");
  expect(JSON.parse((await run("status --json --token-file wrong")).stdout)).toMatchObject({
    quorum: null,
    summary: expect.stringContaining("rejected the token"),
  });
});

test("`locks release` says that another token's session needs that token, or all permissions", async () => {
  await using _lock = await new Client({ nodes: [url], token: tokenOf("admin") }).lock("app/job");
  expect(await run("locks release app/job --token-file app")).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("belongs to another token"),
  });
  expect((await run("locks release app/job --token-file admin")).code).toBe(0);
});
