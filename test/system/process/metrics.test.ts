import { expect } from "vitest";
import { AUTOMATIC_LEVEL } from "../../../shared/raft/level.ts";
import { RELEASE } from "../../../shared/release.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { put, ScrapedCluster, samplesOf } from "../../support/process/scraped-cluster.ts";

test("/metrics has the version of package.json, sessions, held locks, and the refusals of both ports", async ({
  sandbox,
}) => {
  const cluster = await ScrapedCluster.start(sandbox, "A", { clientPort: 0 });
  const node = await cluster.leader();
  const session = async (path: string, body = "{}") =>
    (await fetch(`${node.url}/v1/session/${path}`, { method: "PUT", body })).text();
  const [holder, ended] = [JSON.parse(await session("create")).ID, JSON.parse(await session("create")).ID];
  // More than are counted in one turn.
  for (let group = 0; group < 6; group++) {
    const steps = Array.from({ length: 60 }, (_, at) => ({
      KV: { Verb: "lock", Key: `${group}/${at}`, Value: "", Session: holder },
    }));
    await (await fetch(`${node.url}/v1/txn`, { method: "PUT", body: JSON.stringify(steps) })).text();
  }
  await fetch(`${node.url}/v1/kv/0/?recurse`, { method: "DELETE" });
  await put(node, `delayed?acquire=${ended}`);
  await session(`destroy/${ended}`);
  expect(await session("create", "{")).toMatch(/^Request decode failed/);
  for (const port of [node.port, node.clientPort])
    await (await fetch(`http://127.0.0.1:${port}/nothing`)).text();

  expect(samplesOf((await cluster.metricsText(node)).replaceAll("raft_lite_", ""))).toMatchObject({
    [`build_info{node="A",version="${RELEASE}"}`]: 1,
    level: AUTOMATIC_LEVEL,
    sessions: 1,
    locks: 300,
    'refused_requests_total{code="bad-json"}': 1,
    'refused_requests_total{code="unknown-route"}': 2,
    'refused_requests_total{code="timeout"}': 0,
  });
});
