import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { describe, expect } from "vitest";
import { createClient } from "../../../exports/client.ts";
import { Cluster } from "../../support/process/cluster.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";
import { LedgerNode, ledgerNodes, restoreLedger } from "../compat/support/ledger-nodes.ts";
import { ledgerObject } from "../compat/support/ledger-object.ts";

/** `defineObject` in real processes. */

const { commands } = ledgerObject(false);

async function backUp(sandbox: Sandbox, ...source: string[]): Promise<string> {
  const file = join(sandbox.directory, "ledger.backup");
  expect(await sandbox.raftLite("backup", ["backup", file, ...source]).ended()).toMatchObject({ code: 0 });
  return file;
}

test("if the leader is killed while a `defineObject` alarm runs, the next leader fires the alarm, and `verify` passes", async ({
  sandbox,
}) => {
  const cluster = await ledgerNodes(sandbox, "ABC");
  for (const node of cluster.nodes) await node.deploy("hanging");
  const leader = await cluster.leader();
  for (const node of cluster.others(leader)) {
    await node.deploy("object");
    await node.read();
  }
  expect(await leader.send("hugeMemo", 1_200_000)).toMatchObject({ result: 1 });
  await leader.send("remindAt", Date.now() + 300);
  await leader.line("ringing");
  await leader.kill();
  const next = await cluster.leader();
  await leader.deploy("object");
  for (const node of cluster.nodes) expect((await node.untilRung()).rung).toEqual([next.id]);
  for (const node of cluster.nodes) await node.stop();
  const verify = sandbox.raftLite("verify", ["verify", join(sandbox.directory, ".raft-lite")]);
  expect(await verify.ended()).toMatchObject({ code: 0 });
  expect(verify.lines.at(-1)).toMatch(/^Accepted: 3 recordings/);
});

test("`defineObject` clients get results and error details, and each command takes effect once despite kill -9", async ({
  sandbox,
}) => {
  const cluster = await ledgerNodes(sandbox, "ABC");
  cluster.start();
  const [leader, follower] = [await cluster.leader(), await cluster.follower()];
  const client = createClient({ nodes: [follower, ...cluster.nodes].map(({ url }) => url) });
  const ann = { name: "ann", amount: 5 };
  expect(await follower.send("enter", ann)).toMatchObject({ status: 200, result: 1 });
  const details = { since: (await follower.read()).entries[0]!.split(" ")[2], outcome: "none" };
  expect(await follower.send("enter", ann)).toMatchObject({ status: 409, code: "taken", ...details });
  await expect(client.execute(commands.enter(ann))).rejects.toMatchObject({ code: "taken", details });
  expect(await follower.send("absent")).toMatchObject({ status: 400, code: "unknown-command" });
  await expect(client.execute(commands.clearMemos())).rejects.toMatchObject({
    code: "command-failed",
    status: 500,
    details: { outcome: "none" },
  });
  await until("the stack in the log", () => leader.lines.some((line) => line.includes("ledger-object.ts")));

  const results = new Map<string, number>();
  const write = async (writer: number) => {
    for (let count = 0; count < 25; count++) {
      const text = `${writer}/${count}`;
      results.set(text, (await client.execute(commands.memo(text), { timeoutMs: 60_000 })).result);
      if (writer === 0 && count === 10) await leader.kill();
    }
  };
  await Promise.all([0, 1, 2, 3].map(write));
  const { memos } = await follower.read();
  expect(memos).toHaveLength(100);
  expect(new Map(memos.map((text, at) => [text, at + 1]))).toEqual(results);
});

describe("a backup", () => {
  /** Returns a `defineStateMachine` ledger node that has a saved state and one later command in its log. */
  async function released(sandbox: Sandbox): Promise<LedgerNode> {
    const node = (await ledgerNodes(sandbox, "A")).node("A");
    await node.deploy("released");
    await node.send("memo", "m".repeat(300_000));
    await node.send("enter", { name: "ann", amount: 5 });
    return node;
  }

  test.for(["running", "stopped"])(
    "a backup of a %s node keeps a `defineObject` state, migration and alarm, and nodes can join after a restore",
    async (kind, { sandbox }) => {
      const old = await released(sandbox);
      await old.deploy("converting");
      await old.send("hugeMemo", 1_200_000);
      await old.send("enter", { name: "bob", amount: 7 });
      await old.deploy("hanging");
      await old.send("remindAt", Date.now());
      const content = await old.read();
      if (kind === "stopped") await old.kill();
      const source = kind === "stopped" ? ["--data-dir", old.dataDirectory] : ["--url", old.url];
      const node = await restoreLedger(sandbox, await backUp(sandbox, ...source));
      node.start();
      expect(await node.untilRung()).toEqual({ at: null, rung: ["N"], migrated: 1 });
      expect(await node.read()).toEqual(content);

      const [port] = await sandbox.ports(1);
      const joiner = new LedgerNode(sandbox, { id: "J", port: port!, words: ["--join", node.url] });
      joiner.start();
      await new Cluster([node, joiner]).untilVoters([node, joiner]);
      expect(await joiner.read()).toEqual(content);
      expect(await joiner.send("enter", { name: "eve", amount: 1 })).toMatchObject({ result: 3 });
    },
  );

  test("if a backup has only some of the log entries of a large write, the restored node drops that write and carries on", async ({
    sandbox,
  }) => {
    const cluster = await ledgerNodes(sandbox, "AB");
    cluster.start();
    const leader = await cluster.leader();
    await leader.send("memo", "kept");
    const { lastIndex } = (await cluster.converged()).raft;
    await cluster.others(leader)[0]!.kill();
    void leader.send("hugeMemo", 1_200_000).catch(() => undefined);
    const file = join(leader.dataDirectory, "raft.sqlite");
    await until("three pieces", async () => (await leader.status("?log=0")).raft.lastIndex === lastIndex + 3);
    await leader.stop();
    // Delete the change's last entry, to simulate a follower that has not received it.
    using database = new DatabaseSync(file);
    expect(database.prepare("DELETE FROM entries WHERE idx = ?").run(lastIndex + 3).changes).toBe(1);
    database.close();
    const node = await restoreLedger(sandbox, await backUp(sandbox, "--data-dir", leader.dataDirectory));
    node.start();
    expect(await node.send("hugeMemo", 600_000)).toMatchObject({ result: 2 });
    await node.deploy("object");
    expect((await node.read()).memos.map(({ length }) => length)).toEqual([4, 600_000]);
  });

  test("a backup taken before a move to `defineObject` restores under the old state machine, and can then be converted", async ({
    sandbox,
  }) => {
    const old = await released(sandbox);
    const content = await old.read();
    await old.deploy("converting");
    await old.read();
    await old.kill();
    const node = await restoreLedger(sandbox, await backUp(sandbox, "--data-dir", old.dataDirectory));
    for (const program of ["converting", "released", "converting"] as const) {
      await node.deploy(program);
      expect(await node.read(), program).toEqual(content);
    }
    expect(await node.send("remindAt", 0)).toMatchObject({ status: 200 });
    await node.deploy("object");
    expect([await node.read(), (await node.untilRung()).migrated]).toEqual([content, 1]);
  });
});
