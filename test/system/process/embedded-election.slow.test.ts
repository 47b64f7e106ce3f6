import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect } from "vitest";
import { blocksOf } from "../../package/tarball/blocks-of.ts";
import type { Running } from "../../support/process/running.ts";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

/** Runs the election example of docs/guides/embedding.md as three processes, on free ports. */

const EXAMPLE = blocksOf("docs/guides/embedding.md", "js")[0]!;
const IDS = ["A", "B", "C"];
const LEADS = /^[ABC] leads with token (\d+)$/;
/** The example's `ttlMs`. A crashed leader's session expires 2 × TTL − 1 s after its last renewal. */
const TTL_MS = 4_000;

const source = (file: string) => JSON.stringify(pathToFileURL(join(CHECKOUT, "exports", file)).href);

test("the embedding guide's replicas elect one leader, and replace it after kill -9 and after a clean stop", async ({
  sandbox,
  annotate,
}) => {
  const ports = await sandbox.ports(IDS.length);
  const program = EXAMPLE.replace(/:900([123])/g, (_, digit: string) => `:${ports[Number(digit) - 1]}`)
    .replace('"raft-lite/client/node"', source("client-node.ts"))
    .replace('"raft-lite/node-host"', source("node-host.ts"));
  writeFileSync(join(sandbox.directory, "replica.mjs"), program);

  const replicas: Running[] = [];
  const start = (id: string) => {
    replicas.push(sandbox.run(id, NODE, ["replica.mjs", id, String(ports[IDS.indexOf(id)])]));
  };
  const live = () => replicas.filter(({ isGone }) => !isGone);
  const tokens: number[] = [];
  /** Waits for a leader other than `former`, and checks that it is the only new one and has a higher token. */
  const nextLeader = async (former?: Running) => {
    const leader = await until("a replica leads", () =>
      live().find((replica) => replica !== former && replica.count(LEADS) > 0),
    );
    const token = Number(LEADS.exec(await leader.line(LEADS))![1]);
    expect(token).toBeGreaterThan(tokens.at(-1) ?? 0);
    tokens.push(token);
    expect(replicas.reduce((sum, replica) => sum + replica.count(LEADS), 0)).toBe(tokens.length);
    return leader;
  };
  const takeOver = async (former: Running, signal: NodeJS.Signals) => {
    const signaledAt = performance.now();
    former.signal(signal);
    const leader = await nextLeader(former);
    const tookMs = Math.round(performance.now() - signaledAt);
    await annotate(`takeover after ${signal}: ${tookMs} ms`);
    return { leader, tookMs };
  };
  const allAreHealthy = async () => {
    for (const port of ports)
      await until("the node is healthy", async () => (await fetch(`http://127.0.0.1:${port}/health`)).ok);
  };

  for (const id of IDS) start(id);
  const first = await nextLeader();
  await allAreHealthy();

  const crash = await takeOver(first, "SIGKILL");
  // The successor must not start while a leader that was only cut off could still be working.
  expect(crash.tookMs).toBeGreaterThan(TTL_MS);
  expect(crash.tookMs).toBeLessThan(3 * TTL_MS);
  start(first.name);
  await allAreHealthy();

  const stop = await takeOver(crash.leader, "SIGTERM");
  expect(stop.tookMs).toBeLessThan(TTL_MS / 2);
  expect(await crash.leader.ended()).toEqual({ code: 0, signal: null });

  const remaining = live();
  for (const replica of remaining) replica.signal("SIGINT");
  for (const replica of remaining) expect(await replica.ended()).toEqual({ code: 0, signal: null });
  expect(replicas.map(({ stderr }) => stderr).join("")).toBe("");
});
