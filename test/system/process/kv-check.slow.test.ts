import { expect } from "vitest";
import { compareMembers } from "../../../cli/kv/check.ts";
import { connectionPool, httpTransport } from "../../../ec2-node/client/http-transport.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import { createCaller } from "../../../shared/client/caller.ts";
import { Client } from "../../../shared/client/client.ts";
import { runRaftLite } from "../../support/process/command-line.ts";
import { expectDivergenceFound, underChurn } from "../../support/process/diverged-members.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { skipMarkedEntries } from "../../support/skipped-entry.ts";
import { until } from "../../support/until.ts";

/** Starts a node in this process, where a test can reach its store. */
async function start(sandbox: Sandbox, id: string, options: Partial<Parameters<typeof startNode>[0]>) {
  const node = await startNode({ id, host: "127.0.0.1", port: 0, dataDir: sandbox.folder(id), ...options });
  sandbox.atEnd(() => node[Symbol.asyncDispose]());
  return node.url;
}

async function startThree(sandbox: Sandbox): Promise<string[]> {
  const ports = await sandbox.ports(3);
  const peersOf = (own: number) => ports.filter((port) => port !== own).map((port) => `127.0.0.1:${port}`);
  const urls = await Promise.all(
    ports.map((port, at) => start(sandbox, "ABC"[at]!, { port, peers: peersOf(port) })),
  );
  const client = new Client({ nodes: urls });
  await until("an expiring key is accepted", () => client.put("first", "v", { expireInMs: 3_600_000 }));
  return urls;
}

test("`kv check` finds a missing key, a stale value and an undeleted key under writes", async ({
  sandbox,
}) => {
  sandbox.atEnd(skipMarkedEntries());
  const urls = await startThree(sandbox);
  await expectDivergenceFound(sandbox, urls);
  expect(await runRaftLite(sandbox, urls.join(), ["kv", "check", "same"])).toMatchObject({
    code: 0,
    stdout: "",
    stderr: "1 key compared on A, B, C: no differences\n",
  });
});

test("100 comparisons under churn find no difference", async ({ sandbox }) => {
  const nodes = await startThree(sandbox);
  const caller = createCaller({ nodes }, httpTransport(connectionPool(undefined)));
  await underChurn(nodes, async () => {
    for (let round = 0; round < 10; round++) {
      const runs = await Promise.all(Array.from({ length: 10 }, () => compareMembers(caller, "")));
      expect(runs.flatMap(({ differences }) => differences)).toEqual([]);
    }
  });
});

test("a learner needs a URL too", async ({ sandbox }) => {
  const voter = await start(sandbox, "A", {});
  const learner = await start(sandbox, "L", { join: [voter], learner: true });
  const both = createCaller({ nodes: [voter, learner] });
  expect((await until("L has joined", () => compareMembers(both, ""))).memberIds).toEqual(["A", "L"]);
  expect(await runRaftLite(sandbox, voter, ["kv", "check"])).toMatchObject({
    code: 1,
    stderr:
      "raft-lite: cannot compare the members: no URL for L; every member must be running and listed in --url\n",
  });
});

test("a token needs only the right to read the prefix", async ({ sandbox }) => {
  const token = "0123456789abcdef".repeat(2);
  const url = await start(sandbox, "A", { secret: "s".repeat(32), token: `shop ${token} read:shop/` });
  const caller = createCaller({ nodes: [url], token });
  expect((await compareMembers(caller, "shop/")).differences).toEqual([]);
  await expect(compareMembers(caller, "")).rejects.toMatchObject({
    code: "forbidden",
    message: expect.stringContaining("cannot read all keys"),
  });
});
