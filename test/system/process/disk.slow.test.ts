import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import {
  canInject,
  canMount,
  fillUp,
  injectSyncs,
  mountSmallDisk,
} from "../../support/process/faulty-disk.ts";
import { call, post } from "../../support/process/http.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { Writers } from "../../support/process/writers.ts";
import { until } from "../../support/until.ts";

describe.runIf(await canInject())("a disk that fails (injected by strace)", () => {
  test.for(["leader", "follower"])(
    "a %s whose disk fails exits with a one-line error, the cluster keeps serving, and the node can restart",
    async (role, { sandbox }) => {
      const cluster = await sandbox.cluster("ABC");
      cluster.start();
      const leader = await cluster.leader();
      const victim = role === "leader" ? leader : cluster.others(leader)[0]!;
      const writers = new Writers(cluster);
      await writers.more(50);
      await injectSyncs(sandbox, victim.process, "error=EIO");
      expect(await victim.process.ended()).toEqual({ code: 1, signal: null });
      expect(victim.process.stderr).toMatch(
        /^raft-lite: The disk of data directory \S+ failed \(EIO[^\n]*\n$/,
      );
      await writers.more(50);
      victim.start();
      await writers.more(50);
      await writers.stop();
      await writers.expectNothingLost();
    },
  );

  test("a leader whose disk stalls loses its leadership, and becomes a follower afterwards", async ({
    sandbox,
  }) => {
    const cluster = await sandbox.cluster("ABC");
    cluster.start();
    const old = await cluster.leader();
    await old.commandWithRetry("SET x=1");
    const others = cluster.others(old);
    const strace = await injectSyncs(sandbox, old.process, "delay_enter=600000000");
    // Send a write that blocks on the leader's stalled disk.
    void post(`${old.url}/command`, { cmd: "SET x=2" }).catch(() => {});
    const leader = await until("another to lead", async () => {
      for (const node of others) if ((await node.status()).state === "Leader") return node;
      return null;
    });
    await leader.commandWithRetry("SET x=3");
    // The old leader still reports its old term, because the status shows only durable state and the new term cannot be
    // persisted.
    expect((await old.status()).term).toBeLessThan((await leader.status()).term);
    strace.signal("SIGKILL");
    await old.commandWithRetry("SET y=1");
    const { log } = await cluster.converged();
    expect(log.map(({ cmd }) => cmd)).toEqual(expect.arrayContaining(["SET x=1", "SET x=3", "SET y=1"]));
    expect((await old.status()).state).toBe("Follower");
  });
});

describe.runIf(canMount())("a full disk", () => {
  test("a node with a full disk reports it and waits, the cluster keeps serving, and the node resumes given space", async ({
    sandbox,
  }) => {
    const cluster = await sandbox.cluster("ABC");
    const full = cluster.node("C");
    const disk = mountSmallDisk(sandbox, sandbox.folder(".raft-lite/C"), "1m");
    cluster.start();
    await cluster.leader();
    const other = cluster.node("A");
    const big = "x".repeat(100_000);
    for (let n = 0; n < 20; n++) await other.commandWithRetry(`SET big${n}=${big}`);
    await until("it says that its disk is full", async () => {
      const { status, text } = await call(`${full.url}/health`);
      return status === 503 && /its disk is full; it resumes automatically/.test(text);
    });
    expect((await call(`${full.url}/livez`)).status).toBe(200);
    expect(full.process.stderr).toMatch(/^raft-lite: The disk of data directory \S+ is full\. [^\n]*\n/);
    const refusal = JSON.parse((await full.command("SET x=0")).text);
    expect(refusal).toMatchObject({ code: "storage-full", outcome: "none" });
    await other.commandWithRetry("SET x=1");

    expect(await full.stop()).toEqual({ code: 0, signal: null });
    const again = full.start();
    await until("it says so again", () => /is full\. /.test(again.stderr));
    // Poll /health, because the node logs the full disk before it starts listening.
    expect((await until("an answer", () => call(`${full.url}/health`))).status).toBe(503);
    disk.resize("64m");
    // Compare values instead of logs, because the node with the full disk has a shorter log.
    await until("it has caught up", async () => (await full.get("x")) === "1");
    expect(await full.get("big19")).toBe(big);
    await full.stop();
  });

  test("a node started with `--replace` of its own id does not rejoin a second time if its full disk is wiped", async ({
    sandbox,
  }) => {
    const cluster = await sandbox.cluster("ABC");
    cluster.start();
    await cluster.untilVoters(cluster.nodes);
    const [a, old] = [cluster.node("A"), cluster.node("C")];
    await old.kill();
    const disk = sandbox.folder("small");
    mountSmallDisk(sandbox, disk, "16m");
    const directory = join(disk, "C");
    const words = ["--join", a.url, "--replace", "C", "--data-dir", directory];
    const running = sandbox.node({ id: "C", port: old.port, words }).start();
    await running.line(/voter/);
    await until("it waits for disk space", async () => {
      fillUp(join(disk, "filler"));
      await a.commandWithRetry(`SET big=${"x".repeat(100_000)}`);
      return /is full\./.test(running.stderr);
    });
    await until("it has stopped", async () => /disk is full/.test((await call(`${old.url}/health`)).text));
    const ofGo = await call(`${old.url}/v1/kv/x`, { headers: { "user-agent": "Go-http-client/1.1" } });
    expect(ofGo.status).toBe(500);
    running.signal("SIGSTOP");
    for (const name of readdirSync(directory)) rmSync(join(directory, name), { recursive: true });
    rmSync(join(disk, "filler"));
    running.signal("SIGCONT");
    await until("it is refused", () => running.stderr.includes("it was wiped or replaced"));
  });

  test("all nodes recover automatically from a disk that another program filled, and lose no acknowledged write", async ({
    sandbox,
  }) => {
    mountSmallDisk(sandbox, sandbox.folder(".raft-lite"), "64m");
    const cluster = await sandbox.cluster("ABC");
    cluster.start();
    const leader = await cluster.leader();
    const writers = new Writers(cluster);
    await writers.more(50);
    const filler = join(sandbox.directory, ".raft-lite/filler");
    fillUp(filler);
    // Force an election, so that the nodes must write their votes to the full disk.
    await leader.kill();
    leader.start();
    await until("all nodes wait for disk space", () => {
      // Keep filling the disk, because a node frees some space when it stops.
      fillUp(filler);
      return cluster.nodes.every((node) => /is full\./.test(node.process.stderr));
    });
    rmSync(filler);
    await writers.more(50);
    await writers.stop();
    await writers.expectAllStored();
    expect(cluster.running).toHaveLength(3);
  });
});
