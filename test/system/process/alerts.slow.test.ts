import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, vi } from "vitest";
import { createCa } from "../../../cli/certs/issue.ts";
import { realSyncs } from "../../../ec2-node/disk/write-ahead-log.ts";
import type { StartNodeOptions } from "../../../ec2-node/start-node-options.ts";
import type { TlsSettings } from "../../../ec2-node/tls/settings.ts";
import { KeyExpiry } from "../../../shared/store/expiry/key-expiry.ts";
import { runTool } from "../../cli/ec2/support/tool.ts";
import { writeSet } from "../../ec2-node/tls/support.ts";
import { hasTool } from "../../support/process/find-tool.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { CHECKOUT, test } from "../../support/process/sandbox-test.ts";
import { put, ScrapedCluster, samplesOf } from "../../support/process/scraped-cluster.ts";
import { until } from "../../support/until.ts";

/** promtool evaluates the shipped rules over samples of real nodes. Each scrape counts as a minute. */

const MANUAL = readFileSync(join(CHECKOUT, "docs/operating/monitoring.md"), "utf8");
const RULES = readFileSync(join(CHECKOUT, "docs/operating/alerts.yml"), "utf8");
/** Longer than the `for` duration of every alert rule. */
const MINUTES = 14;
/** Short timings for single nodes that get no writes, because even a single node waits for an election timeout before it leads. */
const timings = { heartbeatMs: 20, electionTimeoutMinMs: 100, electionTimeoutMaxMs: 120 };

interface Case {
  readonly ids: string;
  readonly options?: Partial<StartNodeOptions>;
  readonly certificateDays?: number;
  /** The alerts that must fire. No other alert may fire, except those in `mayFire`. */
  readonly fires: readonly string[];
  readonly mayFire?: readonly string[];
  run(cluster: ScrapedCluster, sandbox: Sandbox): Promise<void>;
}

const CASES: Record<string, Case> = {
  "a healthy cluster, busy and then quiesced": {
    ids: "ABC",
    options: { quiesceAfterMs: 300 },
    fires: [],
    async run(cluster) {
      await cluster.scrape(MINUTES, async (round) => put(await cluster.leader(), `key${round}`));
      const isQuiesced = () => [...cluster.running.values()].every(({ node }) => node.isQuiesced);
      await until("all are quiet", isQuiesced);
      await cluster.scrape(MINUTES, () => expect(isQuiesced()).toBe(true));
    },
  },
  "nodes that have vanished from service discovery": {
    ids: "A",
    options: { timings },
    fires: ["NoNodes"],
    async run(cluster) {
      await cluster.scrape(1);
      // A target that is no longer discovered has no samples, not even `up`.
      for (let minute = 0; minute < MINUTES; minute++) cluster.history.push({});
    },
  },
  "a stopped follower": {
    ids: "ABC",
    fires: ["NodeDown", "FollowerUnreachable", "FollowerBehind"],
    async run(cluster) {
      const leader = await cluster.leader();
      const follower = leader.node.id === "A" ? "B" : "A";
      await cluster.stop(follower);
      await put(leader, "missed");
      await until("the leader misses it", async () => {
        const texts = await Promise.all([...cluster.running.values()].map(cluster.metricsText));
        return samplesOf(texts.join(""))[`raft_lite_follower_up{follower="${follower}"}`] === 0;
      });
      await cluster.scrape(MINUTES);
    },
  },
  "a lost majority": {
    ids: "AB",
    fires: ["NodeDown", "NoLeader", "Unhealthy", "RequestsFailing"],
    async run(cluster) {
      // Stop the follower, because a stopped leader would transfer leadership, and its successor would lead for a while.
      const left = await cluster.leader();
      await cluster.stop(left.node.id === "A" ? "B" : "A");
      await until("the leader steps down", () => left.node.status(0).leader === null);
      await cluster.scrape(MINUTES, () => put(left, "key?timeout=1"));
    },
  },
  "frequent leader changes": {
    ids: "ABC",
    fires: ["FrequentElections"],
    mayFire: ["Restarting"],
    run: (cluster) => cluster.scrape(7, () => restartLeader(cluster)),
  },
  "a node that starts again and again": {
    ids: "A",
    options: { timings },
    fires: ["Restarting"],
    run: (cluster) => cluster.scrape(5, () => restartLeader(cluster)),
  },
  "a disk with little free space": {
    ids: "A",
    options: { quota: 2e6 },
    fires: ["DiskFilling"],
    async run(cluster) {
      const leader = await cluster.leader();
      for (let key = 0; key < 15; key++) await put(leader, `key${key}`, "v".repeat(100_000));
      await until("the node has seen it", () => leader.node.status(0).raft.disk!.used > 1.5e6);
      await cluster.scrape(MINUTES);
    },
  },
  "a full disk": {
    ids: "A",
    options: { quota: 1e6 },
    fires: ["DiskFull", "WritesRefused"],
    async run(cluster) {
      const leader = await cluster.leader();
      let key = 0;
      await until(
        "values are refused",
        async () => (await put(leader, `key${key++}`, "v".repeat(200_000))) === 507,
      );
      await cluster.scrape(5);
    },
  },
  "a slow disk": {
    ids: "A",
    fires: ["SlowDisk"],
    mayFire: ["NoLeader", "Unhealthy"],
    async run(cluster, sandbox) {
      const { fdatasync } = realSyncs;
      const slow = vi
        .spyOn(realSyncs, "fdatasync")
        .mockImplementation((file) => sleep(260, file).then(fdatasync));
      sandbox.atEnd(() => slow.mockRestore());
      const leader = await cluster.leader();
      await cluster.scrape(MINUTES, (round) => round % 4 === 1 && put(leader, `key${round}?timeout=60000`));
    },
  },
  "a sync that never ends": {
    ids: "A",
    fires: ["SlowDisk"],
    mayFire: ["NoLeader", "Unhealthy"],
    async run(cluster) {
      const leader = await cluster.leader();
      await put(leader, "first");
      const { fdatasync } = realSyncs;
      const repaired = Promise.withResolvers<void>();
      const hung = vi
        .spyOn(realSyncs, "fdatasync")
        .mockImplementation((file) => repaired.promise.then(() => fdatasync(file)));
      try {
        await put(leader, "second?timeout=400");
        await cluster.scrape(MINUTES);
      } finally {
        hung.mockRestore();
        repaired.resolve();
      }
    },
  },
  "a busy event loop, during which syncs end": {
    ids: "A",
    fires: ["ShortOfCpu"],
    async run(cluster, sandbox) {
      const { fdatasync } = realSyncs;
      const busy = vi.spyOn(realSyncs, "fdatasync").mockImplementation((file) => {
        const synced = fdatasync(file);
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 450);
        return synced;
      });
      sandbox.atEnd(() => busy.mockRestore());
      const leader = await cluster.leader();
      await cluster.scrape(MINUTES, (round) => put(leader, `key${round}?timeout=60000`));
    },
  },
  "a key that is not deleted at its moment": {
    ids: "A",
    fires: ["ExpiryOverdue"],
    async run(cluster, sandbox) {
      const stuck = vi.spyOn(KeyExpiry.prototype, "poll").mockReturnValue();
      sandbox.atEnd(() => stuck.mockRestore());
      const ops = [{ putExpiring: "code", value: "4711", expiresAt: Date.now() - 60_000 }];
      await fetch(`${(await cluster.leader()).url}/v1/kv`, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ ops }),
      });
      await cluster.scrape(MINUTES);
    },
  },
  "sessions and locks that use most of the limit": {
    ids: "A",
    fires: ["TooManySessions"],
    async run(cluster) {
      const { url } = await cluster.leader();
      const send = async (path: string, body: unknown) =>
        await (await fetch(`${url}/v1/${path}`, { method: "PUT", body: JSON.stringify(body) })).json();
      for (let session = 0; session < 25; session++) {
        const { ID } = (await send("session/create", {})) as { ID: string };
        for (let first = 0; first < 1000; first += 50) {
          const lock = (_: unknown, at: number) => ({
            KV: { Verb: "lock", Key: `${session}/${first + at}`, Session: ID },
          });
          await send("txn", Array.from({ length: 50 }, lock));
        }
      }
      await cluster.scrape(MINUTES);
    },
  },
  "a client without the token": {
    ids: "A",
    options: { token: "swordfish", timings },
    fires: ["AccessDenied"],
    run: (cluster) => cluster.scrape(MINUTES, async () => put(await cluster.leader(), "key")),
  },
  "a certificate with 13 days left": {
    ids: "A",
    options: { timings },
    fires: ["CertificateExpiring"],
    certificateDays: 13,
    run: (cluster) => cluster.scrape(1),
  },
  "a certificate with 15 days left": {
    ids: "A",
    options: { timings },
    fires: [],
    certificateDays: 15,
    run: (cluster) => cluster.scrape(1),
  },
};

async function restartLeader(cluster: ScrapedCluster): Promise<void> {
  const { id } = (await cluster.leader()).node;
  await cluster.stop(id);
  await cluster.start(id);
  await cluster.leader();
}

async function certificate(sandbox: Sandbox, days: number): Promise<TlsSettings> {
  return (await writeSet(sandbox.folder("tls"), await createCa(), days)).files;
}

/** The input of `promtool test rules`, which asks for all rules that fired at any time. */
function ruleTest({ history }: ScrapedCluster, { fires, mayFire = [] }: Case): object {
  const series = [...new Set(history.flatMap(Object.keys))].map((name) => {
    // Shift timestamp metrics, because promtool's clock starts at 0.
    const shift = name.includes("_timestamp_") ? Date.now() / 1000 : 0;
    return {
      series: name,
      values: history.map((one) => (name in one ? one[name]! - shift : "stale")).join(" "),
    };
  });
  const alerts = `ALERTS{alertstate="firing",alertname!~"RaftLite(${mayFire.join("|")})"}`;
  const question = {
    expr: `max by (alertname) (max_over_time(${alerts}[1h]))`,
    eval_time: `${history.length - 1}m`,
    exp_samples: fires.map((name) => ({ labels: `{alertname="RaftLite${name}"}`, value: 1 })),
  };
  return {
    rule_files: ["rules.yml"],
    tests: [{ interval: "1m", input_series: series, promql_expr_test: [question] }],
  };
}

test("every alert rule has a test case in which it fires", () => {
  const tested = Object.values(CASES).flatMap(({ fires }) => fires.map((name) => `RaftLite${name}`));
  expect(new Set(RULES.match(/(?<=alert: )\S+/g))).toEqual(new Set(tested));
});

describe.skipIf(!hasTool("promtool"))("promtool", () => {
  for (const [name, one] of Object.entries(CASES)) {
    test(`Prometheus alerts for ${name}: ${one.fires.join(", ") || "no alert"}`, async ({ sandbox }) => {
      const tls = one.certificateDays ? await certificate(sandbox, one.certificateDays) : undefined;
      const cluster = await ScrapedCluster.start(sandbox, one.ids, { ...one.options, tls });
      await one.run(cluster, sandbox);
      const file = join(sandbox.directory, "test.yml");
      writeFileSync(join(sandbox.directory, "rules.yml"), RULES);
      writeFileSync(file, JSON.stringify(ruleTest(cluster, one)));
      expect(runTool("promtool", ["test", "rules", file])).toEqual({
        status: 0,
        output: expect.stringContaining("SUCCESS"),
      });
    });
  }

  test("promtool accepts the alert rules and all metrics, and the manual lists exactly those metrics", async ({
    sandbox,
  }) => {
    const file = join(sandbox.directory, "rules.yml");
    writeFileSync(file, RULES);
    expect(runTool("promtool", ["check", "rules", "--lint-fatal", file]).status).toBe(0);
    const cluster = await ScrapedCluster.start(sandbox, "AB", { tls: await certificate(sandbox, 90) });
    const input = await cluster.metricsText(await cluster.leader());
    const { status, stderr } = spawnSync("promtool", ["check", "metrics"], { input, encoding: "utf8" });
    expect([status, stderr]).toEqual([0, ""]);
    const firstColumn = /### Metrics.*?(?:\n##|$)/s
      .exec(MANUAL)![0]
      .match(/^\|[^|]*/gm)!
      .join("");
    expect(new Set(firstColumn.match(/(?<= `)\w+/g))).toEqual(
      new Set(input.replaceAll("raft_lite_", "").match(/(?<=TYPE )\w+/g)),
    );
  });
});
