import { existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import { createClient } from "../../../shared/client/client.ts";
import { Cluster } from "../../support/process/cluster.ts";
import { canMountImages, DiskImage } from "../../support/process/disk-image.ts";
import { injectSyncs } from "../../support/process/faulty-disk.ts";
import { call, post } from "../../support/process/http.ts";
import type { NodeSpec } from "../../support/process/node.ts";
import { ProcessNode } from "../../support/process/node.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import type { Status } from "../../support/process/test-node.ts";
import { Writers } from "../../support/process/writers.ts";
import { until } from "../../support/until.ts";

/** These tests cut the power of real nodes. `kill -9` cannot reveal a missing sync, because the page cache outlives it. */

/** A node with its own file system. */
class Machine extends ProcessNode {
  readonly disk: DiskImage;

  constructor(sandbox: Sandbox, spec: NodeSpec) {
    const disk = new DiskImage(sandbox, spec.id);
    super(sandbox, { ...spec, cwd: disk.directory });
    this.disk = disk;
  }
}

async function startCluster(sandbox: Sandbox, ids: string): Promise<Cluster<Machine>> {
  const ports = await sandbox.ports(ids.length);
  const machines = ports.map((port, at) => {
    const peers = ports.filter((other) => other !== port).map((other) => `127.0.0.1:${other}`);
    return new Machine(sandbox, {
      id: ids[at]!,
      port,
      words: peers.length > 0 ? ["--peers", peers.join()] : [],
    });
  });
  const cluster = new Cluster(machines);
  cluster.start();
  await cluster.untilVoters(machines);
  await cluster.converged();
  return cluster;
}

async function cutPower(...machines: Machine[]): Promise<void> {
  await Promise.all(machines.map((machine) => machine.kill()));
  for (const { disk } of machines) await disk.cutPower();
}

/** Starts every fdatasync late. So if a node responds without waiting for it, the cut comes first. */
async function delaySyncs(sandbox: Sandbox, { process }: Machine, ms = 400): Promise<void> {
  await injectSyncs(sandbox, process, `delay_enter=${ms}ms`);
}

async function run(sandbox: Sandbox, ...args: string[]): Promise<void> {
  expect(await sandbox.raftLite(args[0]!, args).ended()).toEqual({ code: 0, signal: null });
}

const clientOf = ({ url }: Machine) => createClient({ nodes: [url], timeoutMs: 60_000 });
const largeValue = (number: number) => String(number).padEnd(1_000_000, "x");

describe.runIf(canMountImages())("a power cut", () => {
  test("drops unsynced data, and keeps synced data", async ({ sandbox }) => {
    const disk = new DiskImage(sandbox, "disk");
    const path = (name: string) => join(disk.directory, name);
    writeFileSync(path("synced"), "data", { flush: true });
    writeFileSync(path("named"), "data");
    disk.commitJournal();
    writeFileSync(path("new"), "data");
    await disk.cutPower();
    expect(readFileSync(path("synced"), "utf8")).toBe("data");
    expect(readFileSync(path("named"), "utf8")).toBe("");
    expect(existsSync(path("new"))).toBe(false);
  });

  test("of all nodes under load loses no acknowledged write, before or after a checkpoint", async ({
    sandbox,
  }) => {
    const cluster = await startCluster(sandbox, "ABC");
    for (const megabytes of [0, 5]) {
      const leader = await cluster.leader();
      const { term } = await leader.status("?log=0");
      const writers = Writers.paced(cluster);
      for (let n = 0; n < megabytes; n++) await clientOf(leader).put(`large/${n}`, largeValue(n));
      await writers.more(150);
      await cutPower(...cluster.nodes);
      await writers.stop();
      cluster.start();
      expect((await (await cluster.leader()).status("?log=0")).term).toBeGreaterThan(term);
      await writers.expectAllStored();
      if (megabytes === 0) await writers.expectNothingLost();
      expect(await clientOf(leader).list("large/")).toHaveLength(megabytes);
    }
  });

  test.for(["leader", "follower"])(
    "right after an acknowledgment leaves the write on the slow disk of a %s that the majority needed",
    async (role, { sandbox }) => {
      const cluster = await startCluster(sandbox, "ABC");
      const leader = await cluster.leader();
      const [follower, absent] = cluster.others(leader) as [Machine, Machine];
      const slow = role === "leader" ? leader : follower;
      await absent.kill();
      await delaySyncs(sandbox, slow);
      await leader.commandWithRetry("SET x=1");
      await cutPower(slow, slow === leader ? follower : leader);
      slow.start();
      absent.start();
      expect(await (await cluster.leader()).get("x")).toBe("1");
    },
  );

  test("right after a vote does not let the node vote again in that term", async ({ sandbox }) => {
    const cluster = await startCluster(sandbox, "ABC");
    const voter = await cluster.follower();
    const others = cluster.others(voter);
    const [first, second] = (await Promise.all(others.map((node) => node.status()))) as [Status, Status];
    await Promise.all(others.map((node) => node.kill()));
    const asks = async ({ node, raft: { clusterId, storeId } }: Status, term: number) => {
      const log = { lastLogIndex: 1000, lastLogTerm: first.term };
      const { text } = await post(`${voter.url}/requestVote`, {
        candidateId: node,
        clusterId,
        storeId,
        term,
        ...log,
      });
      return (JSON.parse(text) as { voteGranted?: boolean }).voteGranted;
    };
    const term = first.term + 10;
    await delaySyncs(sandbox, voter);
    await until("the node votes", () => asks(first, term));
    await cutPower(voter);
    voter.start();
    await voter.started();
    expect((await voter.status()).term).toBe(term);
    await until("the node repeats its vote", async () => {
      // A node also refuses votes just after its start, so the rival goes first in every round.
      expect(await asks(second, term)).toBe(false);
      return await asks(first, term);
    });
  });

  test("after a clean stop loses nothing", async ({ sandbox }) => {
    const cluster = await startCluster(sandbox, "A");
    const node = cluster.node("A");
    await node.commandWithRetry("SET x=1");
    expect(await node.stop("SIGTERM")).toEqual({ code: 0, signal: null });
    node.disk.commitJournal();
    await node.disk.cutPower();
    node.start();
    expect(await (await cluster.leader()).get("x")).toBe("1");
  });

  test("after a backup, and another after its restore, lose nothing", async ({ sandbox }) => {
    const source = (await startCluster(sandbox, "A")).node("A");
    await source.commandWithRetry("SET x=1");
    const target = new Machine(sandbox, { id: "N", port: (await sandbox.ports(1))[0]!, words: [] });
    const file = join(target.disk.directory, "backup");
    await run(sandbox, "backup", file, "--url", source.url);
    await target.disk.cutPower();
    await run(
      sandbox,
      "restore",
      file,
      "--id",
      "N",
      "--advertise",
      target.url,
      "--data-dir",
      target.dataDirectory,
    );
    await target.disk.cutPower();
    target.start();
    expect(await (await new Cluster([target]).leader()).get("x")).toBe("1");
  });

  test("during a snapshot's transfer is harmless, and one after its installation keeps it", async ({
    sandbox,
  }) => {
    const leader = (await startCluster(sandbox, "A")).node("A");
    const client = clientOf(leader);
    await leader.commandWithRetry("SET early=1");
    for (let n = 0; n < 24; n++) await client.put(`large/${n % 2}`, largeValue(n));
    await until("the log is compacted", async () => (await leader.status("?log=all")).logStart > 0);
    const [port] = await sandbox.ports(1);
    const joiner = new Machine(sandbox, { id: "B", port: port!, words: ["--join", leader.url] });
    // The leader is frozen meanwhile, or the transfer could end before the syncs are delayed.
    const startSlowly = async (ms?: number) => {
      leader.process.signal("SIGSTOP");
      joiner.start();
      await joiner.started();
      await delaySyncs(sandbox, joiner, ms);
      leader.process.signal("SIGCONT");
    };

    await startSlowly(1000);
    const log = join(joiner.dataDirectory, "raft.sqlite-wal");
    await until("a part of the snapshot is written", () => statSync(log).size > 1_000_000);
    await cutPower(joiner);
    expect(joiner.lines.filter((line) => line.includes("snapshot"))).toEqual([
      expect.stringContaining("Receiving a snapshot"),
    ]);

    await startSlowly();
    await joiner.process.line(/Installed a snapshot/);
    await cutPower(joiner, leader);

    joiner.start();
    await joiner.started();
    const read = async (key: string) => (await call(`${joiner.url}/v1/kv/${key}?raw&stale`)).text;
    expect(await read("early")).toBe("1");
    expect((await read("large/1")) === largeValue(23)).toBe(true);
    leader.start();
    await joiner.commandWithRetry("SET late=1");
  });
});
