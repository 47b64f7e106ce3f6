import { writeSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect } from "vitest";
import { call } from "../../support/process/http.ts";
import type { ProcessNode } from "../../support/process/node.ts";
import { BARE_ENV, Database, missingPackages, PYTHON, TTL_SECONDS } from "../../support/process/patroni.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

if (missingPackages.length > 0)
  writeSync(2, `skipped: the tests of Patroni need Debian's ${missingPackages.join(", ")}\n`);

function leaderLock({ url }: ProcessNode): Promise<object> {
  return until(
    "the leader lock",
    async () => JSON.parse((await call(`${url}/v1/kv/service/shop/leader`)).text)[0],
  );
}

describe.skipIf(missingPackages.length > 0)("unmodified Consul clients from Debian packages", () => {
  test.concurrent("python3-consul uses keys and sessions", async ({ sandbox }) => {
    const cluster = await sandbox.cluster("A");
    cluster.start();
    const { port } = new URL((await cluster.leader()).url);
    const script = join(import.meta.dirname, "../../support/process/consul-script.py");
    const python = sandbox.run("python3-consul", PYTHON, [script, port], { env: BARE_ENV });
    expect((await python.ended()).code, python.stderr).toBe(0);
  });

  test.concurrent("Patroni keeps its primary when the Raft leader is killed, and fails over when the primary is killed", {
    timeout: 240_000,
  }, async ({ sandbox }) => {
    const cluster = await sandbox.cluster("ABC");
    cluster.start();
    const [one, other] = cluster.others(await cluster.leader()) as [ProcessNode, ProcessNode];
    const first = await Database.start(sandbox, "first", one.address);
    await first.patroni.line(/initialized a new cluster/);
    const second = await Database.start(sandbox, "second", other.address);
    await first.sql("CREATE TABLE orders AS SELECT 1 AS id");
    await until("a replica", () => second.is("replica"));
    const lock = await leaderLock(one);
    expect(lock).toMatchObject({ Value: btoa("first"), Session: expect.any(String) });
    const startedAt = await first.sql("SELECT pg_postmaster_start_time()");

    const leader = await cluster.leader();
    await leader.kill();
    // Each Patroni knows only one node's address. On a busy machine that node may have been the killed leader, so restart
    // it.
    if (leader === one || leader === other) leader.start();
    await cluster.leader();
    // Wait longer than the TTL, so that the new leader expires any session that is not renewed.
    await sleep(TTL_SECONDS * 1000 + 1000);
    expect(await leaderLock(other)).toEqual(lock);
    expect(first.patroni.lines.filter((line) => /demot/i.test(line))).toEqual([]);
    expect(await first.sql("SELECT pg_postmaster_start_time()")).toBe(startedAt);
    expect([await first.is("primary"), await second.is("replica")]).toEqual([true, true]);
    await first.sql("INSERT INTO orders VALUES (2)");
    await until(
      "the replica has both rows",
      async () => (await second.sql("SELECT count(*) FROM orders")) === "2",
    );

    await first.kill();
    await second.patroni.line(/promoted self to leader/);
    await until("the new primary takes a write", () => second.sql("INSERT INTO orders VALUES (3)"));
    expect(await second.sql("SELECT id FROM orders ORDER BY id")).toBe("1\n2\n3");
    expect(await leaderLock(one)).toMatchObject({ Value: btoa("second") });
  });
});
