import { describe, expect, test } from "vitest";
import { assessCluster, clusterTable } from "../../../cli/support/cluster/cluster-view.ts";
import type { NodeReport } from "../../../cli/support/cluster/node-report.ts";
import { readStatus } from "../../../cli/support/cluster/node-report.ts";
import { logText } from "../../../shared/health/log/log-text.ts";
import { PartReceiver } from "../../../shared/peers/rpc-parts.ts";
import { withoutChecksum } from "../../support/virtual/by-hand.ts";
import type { Machine, Rpc } from "../../support/virtual/machine.ts";
import type { Fate } from "../../support/virtual/world.ts";
import { cluster, isCaughtUp, RARE_HEARTBEATS, World } from "../../support/virtual/world.ts";

/** Tests a proxy between two nodes that rejects some of their RPCs. */

const MIB = 1 << 20;
const answer = (status: number, body = "<html>No</html>"): Fate => ({ reply: { status, body } });
const hasEntries = ({ body }: Rpc): boolean => body.includes('"entries":[{');

function limitBodies(world: World, bytes: number, refusal: Fate = answer(413)): void {
  world.fate = ({ body }) => (Buffer.byteLength(body) > bytes ? refusal : "arrives");
}

/** Makes the nodes ignore the `part` field, like a release that does not support split RPCs. */
function ignoreParts(world: World): void {
  world.post = (rpc, settle) =>
    World.prototype.post.call(
      world,
      { ...rpc, body: withoutChecksum(rpc.body).replace('"part":', '"tarp":') },
      settle,
    );
}

/** Keeps a blocked leader in office: its followers skip its requests to campaign. */
function ignoreTransfers(world: World): void {
  world.post = (rpc, settle) =>
    World.prototype.post.call(
      world,
      { ...rpc, body: withoutChecksum(rpc.body).replace('"TimeoutNow"', '"Unknown"') },
      settle,
    );
}

function said({ id, events }: Machine): string[] {
  return events
    .filter(({ type }) => /^(peer-(un)?reached|refused)$/.test(type))
    .map((one) => logText(id, one));
}

function reportOf({ address, status, node }: Machine): NodeReport {
  const health = node.health();
  const healthNote = health.healthy ? health.warning : health.reason;
  const read = readStatus(JSON.parse(JSON.stringify(status)))!;
  return { url: address, status: read, healthy: health.healthy, ...(healthNote && { healthNote }) };
}

describe("large values", () => {
  test.each<[string, number, Fate]>([
    ["413 above 1 MiB", MIB, answer(413)],
    ["413 above 64 KiB", 64 << 10, answer(413, "")],
    ["502 above 1 MiB", MIB, answer(502)],
    ["a page with status 200 above 1 MiB", MIB, answer(200)],
    ["a reset above 1 MiB", MIB, { failure: "broken" }],
  ])(
    "large values are replicated and forwarded through a proxy that answers with %s",
    { tags: "long" },
    async (_name, bytes, refusal) => {
      const world = await cluster();
      limitBodies(world, bytes, refusal);
      // JSON escaping makes the second and third values longer: a quote takes two bytes, and a control character six.
      const values = ["x".repeat(MIB), '"😀'.repeat(MIB / 5), `a${"\u0001".repeat(MIB / 4)}a`];
      for (const [at, value] of values.entries()) {
        await world.answer(world.machines[at]!.execute(`SET k${at}=${value}`));
      }
      await world.until(() => world.machines.every((one) => isCaughtUp(world, one)));
      for (const machine of world.machines) {
        const stored = values.map((_value, at) => Buffer.from(machine.store.get(`k${at}`)!.value).toString());
        expect(stored.map((value, at) => value === values[at])).toEqual([true, true, true]);
        expect(machine.node.health()).toEqual({ healthy: true });
        expect(said(machine)).toEqual([]);
      }
      expect(world.leader.eventsOf("notice")).toHaveLength(2);
    },
  );

  test("large RPCs are not split on a path without a size limit, even after the peer was down", {
    tags: "long",
  }, async () => {
    const world = await cluster();
    const [node] = world.followers as [Machine];
    let parts = 0;
    world.fate = ({ body }, to) => {
      if (body.includes('"part":') && to!.isUp) parts++;
      return to!.isUp ? "arrives" : answer(502);
    };
    node.crash();
    await world.answer(world.leader.execute(`SET k=${"x".repeat(MIB)}`));
    await world.run(1000);
    await node.start();
    await world.until(() => isCaughtUp(world, node));
    expect(parts).toBe(0);
  });

  test("a node tries large RPCs without splitting again one minute after it detected a proxy's size limit", {
    tags: "long",
  }, async () => {
    const world = await cluster(["A", "B", "C"], { timings: RARE_HEARTBEATS });
    const write = () => world.answer(world.leader.execute(`SET k=${"x".repeat(MIB)}`));
    limitBodies(world, MIB);
    await write();
    await world.run(61_000);
    world.fate = ({ body }) => (body.includes('"part":') ? "lost" : "arrives");
    await write();
  });

  test("many large values get through a proxy with a size limit, even if the peers do not support split RPCs", {
    tags: "long",
  }, async () => {
    const world = await cluster();
    limitBodies(world, MIB);
    ignoreParts(world);
    const [node] = world.followers as [Machine];
    const writes = Array.from({ length: 30 }, (_, n) => node.execute(`SET k${n}=${'"'.repeat(100_000)}`));
    for (const write of writes) await world.answer(write);
  });

  test("if a value is too large for a proxy and the peer cannot receive split RPCs, the health check reports the size", {
    tags: "long",
  }, async () => {
    const world = await cluster();
    const { leader } = world;
    limitBodies(world, MIB);
    ignoreParts(world);
    leader.execute(`SET k=${"x".repeat(MIB)}`);
    await world.run(3000);
    expect(leader.node.health()).toMatchObject({
      healthy: false,
      reason: expect.stringContaining("answers with status 413 (a call of 1.05 MB)"),
    });
  });
});

describe.each<[string, Fate]>([
  ...[301, 400, 401, 403, 404, 405, 413, 429, 500, 502].map((status): [string, Fate] => [
    `answers with status ${status}`,
    answer(status),
  ]),
  ["answers with status 200, but not as a node", answer(200)],
  ["breaks off connections", { failure: "broken" }],
  ["does not answer", "lost"],
])("a proxy that passes heartbeats, but for entries %s", (words, refusal) => {
  const cause = ({ address }: Machine) => `${address} ${words} (a call of `;
  // One status and the timeout also show that the cause is not logged again after a minute.
  const blockedMs = refusal === "lost" || words.endsWith("413") ? 70_000 : 8000;

  test("if a proxy blocks entries to both followers, the cause is logged once and shown on every node until it ends", {
    tags: "long",
  }, async () => {
    const world = await cluster();
    const { leader, followers, machines } = world;
    ignoreTransfers(world);
    world.fate = (rpc) => (hasEntries(rpc) ? refusal : "arrives");
    leader.execute("SET x=1", { timeoutMs: 60_000 });
    await world.run(blockedMs);
    expect(said(leader).sort()).toEqual(
      followers.map((one) => expect.stringContaining(`Cannot reach ${one.id}: ${cause(one)}`)),
    );
    const named = expect.stringContaining(`${followers[0]!.id} at ${cause(followers[0]!)}`);
    expect(leader.node.health()).toEqual({ healthy: false, reason: named });
    for (const asked of [machines, [leader], [followers[1]!]])
      expect(assessCluster(asked.map(reportOf))).toMatchObject({ quorum: false, summary: named });

    world.heal();
    await world.run(3000);
    for (const { node } of machines) expect(node.health()).toEqual({ healthy: true });
    expect(assessCluster(machines.map(reportOf)).quorum).toBe(true);
    expect(said(leader).slice(2)).toEqual(followers.map(() => expect.stringContaining("Reconnected to")));
  });

  test("if a proxy blocks entries to one follower, that follower is unhealthy and the leader warns", {
    tags: "long",
  }, async () => {
    const world = await cluster();
    const { leader, machines } = world;
    const [node] = world.followers as [Machine];
    world.fate = (rpc, to) => (to === node && hasEntries(rpc) ? refusal : "arrives");
    await world.answer(leader.execute("SET x=1"));
    await world.run(10_000);
    expect(leader.node.health()).toEqual({ healthy: true, warning: expect.stringContaining(cause(node)) });
    expect(node.node.health()).toEqual({ healthy: false, reason: expect.stringContaining(words) });
    expect(assessCluster(machines.map(reportOf)).quorum).toBe(true);
    expect(clusterTable(machines.map(reportOf)).join("\n")).toContain(
      `${leader.id}: ${node.id} at ${cause(node)}`,
    );
  });
});

test("a follower warns while its forwarded commands are rejected, until they time out", {
  tags: "long",
}, async () => {
  const world = await cluster();
  const [node] = world.followers as [Machine];
  world.fate = ({ from, body }) => (from === node && body.includes('"Forward"') ? answer(403) : "arrives");
  node.execute("SET x=1");
  await world.run(3000);
  expect(node.node.health()).toEqual({ healthy: true, warning: expect.stringContaining("status 403") });
  await world.run(15_000);
  expect(node.node.health()).toEqual({ healthy: true });
  expect(said(node)).toHaveLength(1);
});

describe("reassembling a split RPC", () => {
  const part = (rpc: string, offset: number, text: string, total = 4) => ({
    call: rpc,
    offset,
    total,
    data: Buffer.from(text).toBase64(),
  });

  test("PartReceiver joins parts by sender and RPC, and ignores duplicates", () => {
    const receiver = new PartReceiver();
    for (const [from, text] of [
      ["A", "ab"],
      ["B", "xy"],
      ["A", "ab"],
    ] as const)
      expect(receiver.take(from, part("1", 0, text), 0)).toMatchObject({ status: 202 });
    expect(receiver.take("A", part("1", 2, "cd"), 0)).toBe("abcd");
    expect(receiver.take("A", part("1", 2, "cd"), 0)).toMatchObject({ status: 409 });
  });

  test("PartReceiver rejects a part that is corrupt or out of bounds", () => {
    const parts = [{ ...part("1", 0, ""), data: "?" }, part("1", 0, "abcde"), part("1", 0, "a", 17 * MIB)];
    for (const one of parts) expect(new PartReceiver().take("A", one, 0)).toMatchObject({ status: 400 });
  });

  test("PartReceiver drops abandoned RPCs, and the oldest RPC when it has too many", () => {
    const receiver = new PartReceiver();
    for (let rpc = 0; rpc < 20; rpc++) receiver.take("A", part(`${rpc}`, 0, "ab"), 0);
    expect(receiver.take("A", part("0", 2, "cd"), 0)).toMatchObject({ status: 409 });
    expect(receiver.take("A", part("19", 2, "cd"), 0)).toBe("abcd");
    receiver.expire(60_000);
    expect(receiver.take("A", part("18", 2, "cd"), 60_000)).toMatchObject({ status: 409 });
  });
});
