import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect } from "vitest";
import { clientOver, NODE_TRANSPORTS } from "../../support/node-transports.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { tcpBalancer } from "../../support/process/tcp-balancer.ts";
import { DEFAULT_TIMING } from "../../support/process/timings.ts";
import { wired } from "../../support/process/wires.ts";
import { until } from "../../support/until.ts";

describe.skipIf(process.platform === "win32").each(NODE_TRANSPORTS)("over $name", ({ create }) => {
  test("5,000 held locks survive a crash of the leader", { timeout: 240_000 }, async ({ sandbox }) => {
    const cluster = await sandbox.cluster("ABC", DEFAULT_TIMING);
    cluster.start();
    await cluster.leader();
    const client = clientOver(create(), { nodes: cluster.nodes.map(({ url }) => url) });
    const names = Array.from({ length: 5_000 }, (_, at) => `held/${at}`).values();
    const held: Awaited<ReturnType<typeof client.lock>>[] = [];
    const take = async (): Promise<void> => {
      for (const name of names) held.push(await client.lock(name));
    };
    await Promise.all(Array.from({ length: 32 }, take));
    await (await cluster.leader()).kill();
    // Longer than the default TTL.
    await sleep(12_000);
    expect(held.filter(({ lost }) => lost.aborted)).toHaveLength(0);
    const locks = held.values();
    const release = async (): Promise<void> => {
      for (const lock of locks) await lock.release();
    };
    await Promise.all(Array.from({ length: 32 }, release));
  });

  test.for([
    ["hangs", 3_000],
    ["is cut off", 1_500],
  ] as const)("a watch leaves a node that %s within %i ms", async ([fault, limitMs], { sandbox }) => {
    const { cluster, start, cut } = await wired(sandbox, "ABC", DEFAULT_TIMING);
    await start();
    const follower = await cluster.follower();
    const client = clientOver(create(), { nodes: cluster.nodes.map(({ url }) => url) });
    let movedAt: number | undefined;
    const onRetry = () => (movedAt ??= performance.now());
    // A client spreads its watches over the nodes.
    const watches = cluster.nodes.map(() => client.watch("x", { onRetry }));
    sandbox.atEnd(() => Promise.all(watches.map((watch) => watch.return())));
    const changes = watches.map(async (watch) => (await watch.next()) && (await watch.next()));
    await sleep(2_000);
    if (fault === "hangs") follower.process.signal("SIGSTOP");
    else {
      for (const other of cluster.others(follower)) cut(follower, other);
      await until(
        "the follower is unhealthy",
        async () => (await fetch(`${follower.url}/health`)).status === 503,
      );
    }
    const failedAt = performance.now();
    await cluster.others(follower)[0]!.commandWithRetry("SET x=1");
    await Promise.all(changes);
    expect((movedAt ?? failedAt) - failedAt).toBeLessThan(limitMs);
    expect(performance.now() - failedAt).toBeLessThan(limitMs + 500);
    follower.process.signal("SIGCONT");
  });
});

test.skipIf(process.platform === "win32")(
  "behind a TCP balancer, a frozen node costs a write at most 3 s, and no lock",
  async ({ sandbox }) => {
    const cluster = await sandbox.cluster("ABC", DEFAULT_TIMING);
    cluster.start();
    const first = await cluster.follower();
    const { url } = await tcpBalancer([first, ...cluster.others(first)].map(({ port }) => port));
    const client = clientOver(NODE_TRANSPORTS[0].create(), { nodes: [url] });
    await using lock = await client.lock("job");
    first.process.signal("SIGSTOP");
    const frozenAt = performance.now();
    const { modifyIndex } = await client.put("x", "1");
    expect(performance.now() - frozenAt).toBeLessThan(3_000);
    await sleep(11_000);
    // The node now finds the write that the client has resent elsewhere.
    first.process.signal("SIGCONT");
    await cluster.converged();
    expect([lock.lost.aborted, (await client.get("x"))?.modifyIndex]).toEqual([false, modifyIndex]);
  },
);
