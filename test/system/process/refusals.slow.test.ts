import { cpSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect } from "vitest";
import { Cluster } from "../../support/process/cluster.ts";
import { call } from "../../support/process/http.ts";
import type { ProcessNode } from "../../support/process/node.ts";
import { Sandbox, test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

/**
 * A node that must not take part is refused, in every order of starting the nodes. Both sides log a line, no entry gets
 * into its log or from it into another, and the other nodes go on.
 */
const ORDERS = ["012", "021", "102", "120", "201", "210"];

/** Returns three start orders, with node `odd` first, second or last. The other two nodes are interchangeable. */
function ordersOf(odd: number): string[] {
  const [one, two] = [0, 1, 2].filter((position) => position !== odd);
  return [`${odd}${one}${two}`, `${one}${odd}${two}`, `${one}${two}${odd}`];
}

async function startInOrder(nodes: readonly ProcessNode[], order: string): Promise<void> {
  for (const position of order) {
    const node = nodes[Number(position)]!;
    node.start();
    await node.started();
  }
}

/** Checks that the healthy nodes serve requests, and that their logs hold only the commands sent to them. */
async function expectServing(healthy: Cluster, before: readonly string[]): Promise<void> {
  await healthy.leader();
  await healthy.nodes[0]!.commandWithRetry("SET healthy=1");
  const { log } = await healthy.converged();
  expect(log.map(({ cmd }) => cmd)).toEqual([...before, "SET healthy=1"]);
  for (const node of healthy.nodes) expect(await node.get("healthy")).toBe("1");
}

interface Untouched {
  readonly lastIndex: number;
  readonly term: number;
}

/** Checks that the rejected node keeps running and reports why it is excluded, and that its log and term are unchanged. */
async function expectRefused(node: ProcessNode, { lastIndex, term }: Untouched): Promise<void> {
  await until(`${node.id} names its problem`, async () => (await node.status()).raft.problem !== null);
  const status = await node.status();
  expect([status.raft.lastIndex, status.term, status.state]).toEqual([lastIndex, term, "Follower"]);
  expect((await call(`${node.url}/health`)).status).toBe(503);
  expect(node.running).toBe(true);
}

/**
 * Data directories of clusters that have each committed one command, created once and copied for each test. The copies work
 * on any ports, because a node's peer list overrides the stored addresses.
 */
const stock = new Sandbox();
const STOCKED = { here: "ABC", there: "DEF", namesake: "ABC" };

beforeAll(async () => {
  const stockUp = async ([name, ids]: [string, string]) => {
    const cluster = await stock.cluster(ids, [], stock.folder(name));
    cluster.start();
    await cluster.leader();
    await cluster.nodes[0]!.commandWithRetry(`SET ${name}=1`);
    await cluster.converged();
    await Promise.all(cluster.nodes.map((node) => node.kill()));
  };
  await Promise.all(Object.entries(STOCKED).map(stockUp));
});

afterAll(() => stock.dispose());

function takeDirectory(sandbox: Sandbox, from: keyof typeof STOCKED, id: string): void {
  const source = join(stock.directory, from, ".raft-lite", id);
  cpSync(source, join(sandbox.folder(".raft-lite"), id), { recursive: true });
}

describe.concurrent("a node that restarts with a wiped data directory and its old id", () => {
  test.for(ordersOf(1))(
    "a wiped node that uses its old id is refused (start order %s)",
    async (order, { sandbox }) => {
      const cluster = await sandbox.cluster("ABC");
      const [a, b, c] = cluster.nodes as [ProcessNode, ProcessNode, ProcessNode];
      takeDirectory(sandbox, "here", "A");
      takeDirectory(sandbox, "here", "C");
      await startInOrder([a, b, c], order);
      await expectServing(new Cluster([a, c]), ["SET here=1"]);
      const theirs =
        /^\[Node .\] node B.* has a different data directory from the node that joined as B: it was wiped/;
      await a.process.line(theirs);
      await c.process.line(theirs);
      await b.process.line(/^\[Node B\] \S+ refuses this node: node B has a different data directory/);
      await expectRefused(b, { lastIndex: 0, term: 0 });
    },
  );

  test("a node that is wiped while its peers run is refused", async ({ sandbox }) => {
    const cluster = await sandbox.cluster("ABC");
    cluster.start();
    const leader = await cluster.leader();
    await leader.commandWithRetry("SET x=1");
    const [wiped, other] = cluster.others(leader) as [ProcessNode, ProcessNode];
    await cluster.converged();
    await wiped.kill();
    wiped.wipe();
    wiped.start();
    await leader.process.line(/ has a different data directory from the node that joined as /);
    await wiped.process.line(/ refuses this node: /);
    await expectRefused(wiped, { lastIndex: 0, term: 0 });
    await expectServing(new Cluster([leader, other]), ["SET x=1"]);
  });
});

describe.concurrent("a node of another cluster", () => {
  const cases = ordersOf(2).flatMap((order) => [
    { order, from: "there", id: "F" } as const,
    { order, from: "namesake", id: "C" } as const,
  ]);
  test.for(cases)(
    "a node of another cluster at a member's address is refused (id $id, start order $order)",
    async ({ order, from, id }, { sandbox }) => {
      const [one, two, three] = (await sandbox.ports(3)) as [number, number, number];
      const words = (...ports: number[]) => ["--peers", ports.map((port) => `127.0.0.1:${port}`).join(",")];
      const a = sandbox.node({ id: "A", port: one, words: words(two, three) });
      const b = sandbox.node({ id: "B", port: two, words: words(one, three) });
      const stranger = sandbox.node({ id, port: three, words: words(one, two) });
      takeDirectory(sandbox, "here", "A");
      takeDirectory(sandbox, "here", "B");
      takeDirectory(sandbox, from, id);
      await startInOrder([a, b, stranger], order);
      await expectServing(new Cluster([a, b]), ["SET here=1"]);
      const theirs = / belongs to cluster \w+, but this node belongs to \w+: check both peer lists$/;
      for (const node of [a, b, stranger]) await node.process.line(theirs);
      expect((await stranger.status()).log.map(({ cmd }) => cmd)).toEqual([`SET ${from}=1`]);
      expect(stranger.lines.join("\n")).not.toContain("Candidate");
      expect((await call(`${stranger.url}/health`)).status).toBe(503);
    },
  );
});

describe.concurrent("two nodes with the same id", () => {
  test.for(ordersOf(0))(
    "of two nodes with the same id, one is refused (start order %s)",
    async (order, { sandbox }) => {
      const [one, two, three] = (await sandbox.ports(3)) as [number, number, number];
      const peers = (...ports: number[]) => ["--peers", ports.map((port) => `127.0.0.1:${port}`).join(",")];
      const a = sandbox.node({ id: "A", port: one, words: peers(two, three) });
      const b = sandbox.node({ id: "B", port: two, words: peers(one, three), cwd: sandbox.folder("b") });
      const twin = sandbox.node({
        id: "B",
        port: three,
        words: peers(one, two),
        cwd: sandbox.folder("twin"),
      });
      await startInOrder([a, b, twin], order);
      await a.commandWithRetry("SET x=1");
      await a.process.line(
        /^\[Node A\] two nodes have the ID B, at \S+ and \S+: give each node a unique ID$/,
      );
      await b.process.line(/^\[Node B\] .*another node has the ID B.*: give each node a unique ID$/);
      await twin.process.line(/^\[Node B\] .*another node has the ID B.*: give each node a unique ID$/);
      const [member, stranger] = (await b.status()).raft.lastIndex > 0 ? [b, twin] : [twin, b];
      await expectRefused(stranger, { lastIndex: 0, term: 0 });
      expect(await member.get("x")).toBe("1");
    },
  );
});

describe.concurrent("a peer list that has two URLs for the same node", () => {
  test.for(ORDERS)(
    "a node that lists one peer under two URLs is refused (start order %s)",
    async (order, { sandbox }) => {
      const [one, two, three] = (await sandbox.ports(3)) as [number, number, number];
      const words = (list: string) => ["--peers", list];
      const a = sandbox.node({ id: "A", port: one, words: words(`127.0.0.1:${two},localhost:${two}`) });
      const b = sandbox.node({ id: "B", port: two, words: words(`127.0.0.1:${one},127.0.0.1:${three}`) });
      const c = sandbox.node({ id: "C", port: three, words: words(`127.0.0.1:${one},127.0.0.1:${two}`) });
      await startInOrder([a, b, c], order);
      await expectServing(new Cluster([b, c]), []);
      await a.process.line(/^\[Node A\] \S+ and \S+ are the same node B: list it once$/);
      // Check the leader's output, because the leader is the node that sends RPCs to the misconfigured node.
      const leader = await new Cluster([b, c]).leader();
      await leader.process.line(
        / refuses this node: node A lists the same node at two addresses, and cannot participate until its peer list is fixed/,
      );
      await expectRefused(a, { lastIndex: 0, term: 0 });
    },
  );
});

describe.concurrent("peer lists of different length", () => {
  test.for(ordersOf(1))(
    "a node whose peer list implies a different cluster size is refused (start order %s)",
    async (order, { sandbox }) => {
      const [one, two, three] = (await sandbox.ports(3)) as [number, number, number];
      const words = (...ports: number[]) => ["--peers", ports.map((port) => `127.0.0.1:${port}`).join(",")];
      const a = sandbox.node({ id: "A", port: one, words: words(two, three) });
      const b = sandbox.node({ id: "B", port: two, words: words(one) });
      const c = sandbox.node({ id: "C", port: three, words: words(one, two) });
      await startInOrder([a, b, c], order);
      await expectServing(new Cluster([a, c]), []);
      for (const node of [a, b, c]) {
        await node.process.line(
          / expects \d nodes, but this node expects \d nodes: every node must list all the others$/,
        );
      }
      await expectRefused(b, { lastIndex: 0, term: 0 });
    },
  );
});
