import { expect, it } from "vitest";
import { until } from "../support/until.ts";
import { ORIGIN, testEnv } from "./support/cluster.ts";

const kv = (path: string, init?: RequestInit) =>
  testEnv.FAULTY.getByName("quota").fetch(`${ORIGIN}/v1/kv/${path}`, init);

it("a Durable Object above 90 percent of its quota rejects new values, and serves reads and deletions", async () => {
  const value = "v".repeat(100_000);
  await until("it leads", async () =>
    (await kv("first", { method: "PUT", body: value })).ok ? true : undefined,
  );
  let puts = 0;
  let reply: Response;
  do {
    reply = await kv(`more/${puts++}`, { method: "PUT", body: value });
  } while (reply.status === 200 && puts < 100);
  expect(reply.status).toBe(507);
  expect(await reply.json()).toMatchObject({ code: "storage-full", outcome: "none" });
  // The quota is 2 MB and values may use 90 percent of it, so at most 18 values fit.
  expect(puts).toBeGreaterThan(10);
  expect(puts).toBeLessThan(19);
  // Use a different URL, so that a different HTTP handler of the same Durable Object serves the metrics.
  const scrape = async () =>
    (await testEnv.FAULTY.getByName("quota").fetch("http://other.test/metrics")).text();
  const metrics = await scrape();
  expect(metrics).toContain('raft_lite_refused_requests_total{code="storage-full"} 1\n');
  expect(metrics).toContain("raft_lite_disk_full 1\n");
  // Poll, because the node checks its disk only every 100 ms.
  await until(
    "the size has all values",
    async () => /^raft_lite_database_size_bytes 1\d{6}$/m.exec(await scrape())?.[0],
  );
  expect(metrics).toMatch(/^raft_lite_sync_duration_seconds_count \d\d+$/m);
  expect(metrics).toMatch(/^raft_lite_build_info.*version="\d/m);
  expect(await (await kv("first?raw")).text()).toBe(value);
  expect(await (await kv("first", { method: "DELETE" })).text()).toBe("true");
  expect((await kv("first")).status).toBe(404);
});
