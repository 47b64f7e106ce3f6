import { expect } from "vitest";
import { Cluster } from "../../support/process/cluster.ts";
import { runRaftLite } from "../../support/process/command-line.ts";
import { NODE, test } from "../../support/process/sandbox-test.ts";
import { storedBackup } from "../compat/support/released-data.ts";

test("the CLI accepts and prints the 16-digit indexes of a restored cluster", async ({ sandbox }) => {
  const [port] = (await sandbox.ports(1)) as [number];
  const node = sandbox.node({ id: "N", port, words: [] });
  const restore = ["restore", "-", "--data-dir", node.dataDirectory, "--id", "N", "--port", String(port)];
  expect((await runRaftLite(sandbox, "", restore, storedBackup(7))).code).toBe(0);
  node.start();
  await new Cluster([node]).leader();
  const run = (...words: (string | number)[]) => runRaftLite(sandbox, node.url, words.map(String));
  const modifyIndex = async (): Promise<number> =>
    JSON.parse((await run("kv", "get", "k", "--json")).stdout).ModifyIndex;

  await node.commandWithRetry("SET k=1");
  const first = await modifyIndex();
  expect(String(first)).toHaveLength(16);
  expect((await run("kv", "put", "k", "2", "--cas", first)).code).toBe(0);
  expect((await run("kv", "delete", "k", "--cas", first)).code).toBe(3);
  expect((await run("kv", "delete", "k", "--cas", 2 ** 53)).stderr).toContain("is not a valid index");
  expect((await run("kv", "delete", "k", "--cas", await modifyIndex())).code).toBe(0);
  const locked = await run("lock", "job", "--", NODE, "-p", "process.env.RAFT_LOCK_TOKEN");
  expect(Number(locked.stdout)).toBeGreaterThan(first);
  expect((await run("backup", "again")).stdout).toMatch(/ index \d{16},/);
  await node.stop();
  expect(await run("verify", node.dataDirectory)).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/up to entry \d{16}\n/),
  });
});
