import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { expect, onTestFinished, test, vi } from "vitest";
import { LabCluster } from "../../../../cli/lab/cluster/cluster.ts";
import { Observer } from "../../../../cli/lab/cluster/observer.ts";
import type { LabHarness } from "../../../../cli/lab/harness/harness.ts";
import { IDS } from "../../../../cli/lab/harness/harness.ts";
import { powerFailure } from "../../../../cli/lab/scenarios/crashes.ts";

interface Nodes {
  leader: string;
  term: number;
  readonly logs: Record<string, string[]>;
  /** Called for each command. If it returns true, the leader responds with 503. */
  rejects?: () => boolean;
}

/** Returns three fake nodes on one server, which replicate instantly. `faults` defines how the lab's actions affect them. */
async function scripted(faults: (nodes: Nodes) => Partial<LabHarness>): Promise<LabCluster> {
  const nodes: Nodes = { leader: "A", term: 1, logs: { A: [], B: [], C: [] } };
  const server = createServer(async (request, reply) => {
    const id = request.url!.charAt(1);
    if (request.method === "POST") {
      const { cmd } = (await json(request)) as { cmd: string };
      if (nodes.rejects?.()) return void reply.writeHead(503).end('{"error":"Not leader"}');
      for (const log of Object.values(nodes.logs)) log.push(cmd);
    }
    const state = id === nodes.leader ? "Leader" : "Follower";
    reply.end(JSON.stringify({ state, term: nodes.term, log: nodes.logs[id] }));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const urlOf = (id: string) => `http://127.0.0.1:${(server.address() as AddressInfo).port}/${id}`;
  const done = () => Promise.resolve();
  const harness = { urlOf, start: done, crash: done, isolate: done, close: done, ...faults(nodes) };
  const cluster = new LabCluster(harness, new Observer(10_000));
  onTestFinished(() => {
    for (const id of IDS) cluster.observer.forget(id);
    server.close();
  });
  await cluster.start(IDS);
  return cluster;
}

test.each([
  ["A", "accepted as the leader"],
  ["B", "received as a follower"],
])(
  "the power failure scenario detects that node %s lost a log entry that it had %s",
  { tags: "long" },
  async (forgetful, how) => {
    const cluster = await scripted(({ logs }) => ({
      async crash(id) {
        if (id === forgetful) logs[id]!.pop();
      },
    }));
    const run = powerFailure.run(cluster, { isOwn: false, isInMemory: false });
    await run.next();
    await expect(run.next()).rejects.toThrow(`without SET last=4, which it had ${how}`);
  },
);

test("the lab detects that a node with no /status route has hung, even though the node still sends RPCs", {
  tags: "long",
}, async () => {
  let isStuck = false;
  const server = createServer((_, reply) => isStuck || reply.writeHead(404).end());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const observer = new Observer(10_000, undefined, true);
  let term = 0;
  const asking = setInterval(
    () => observer.recordRpc("A", "B", { line: "POST /vote HTTP/1.1", body: `{"term":${++term}}` }),
    20,
  );
  onTestFinished(() => {
    clearInterval(asking);
    observer.forget("A");
    server.close().closeAllConnections();
  });
  observer.watch("A", `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await observer.until(() => true);
  isStuck = true;
  observer.waitTimeoutMs = 300;
  await expect(observer.watchFor(5000)).rejects.toMatchObject({ rule: "answers" });
});

test("if the leader is deposed while the lab isolates it, the lab isolates the new leader", {
  tags: "long",
}, async () => {
  const cuts: (readonly string[])[] = [];
  const cluster = await scripted((nodes) => ({
    async isolate(ids) {
      cuts.push(ids);
      Object.assign(nodes, { leader: "B", term: 2 });
    },
  }));
  expect((await cluster.isolateLeader()).leader.id).toBe("B");
  expect(cuts).toEqual([["A"], [], ["B"]]);
});

test.for([
  { failures: 3, isDeposed: true, result: /^committed in term 4$/ },
  { failures: 3, isDeposed: false, result: /not committed within 10\.0 s/ },
  { failures: 9, isDeposed: true, result: /not committed within 20\.0 s/ },
])(
  "elections double the timeout for a write: $failures attempts of 4 s fail, leaders deposed: $isDeposed",
  { tags: "long" },
  async ({ failures, isDeposed, result }) => {
    let attempts = 0;
    const cluster = await scripted((nodes) => {
      nodes.rejects = () => {
        if (++attempts > failures) return false;
        if (isDeposed) nodes.leader = IDS[nodes.term++ % IDS.length]!;
        return true;
      };
      return {};
    });
    vi.spyOn(cluster, "now", "get").mockImplementation(() => 4000 * attempts);
    const outcome = await cluster.neededWrite("x", 5).then(
      ({ leader }) => `committed in term ${leader.term}`,
      (error: Error) => error.message,
    );
    expect(outcome).toMatch(result);
  },
);

test("after a slow election the lab waits longer for the nodes, and a later fast election does not shorten the wait", async () => {
  const cluster = await scripted(() => ({}));
  cluster.electionTook(5000);
  cluster.electionTook(100);
  expect(cluster.observer.waitTimeoutMs).toBe(30_000);
});

test.each([
  [1, "one-leader"],
  [12, "elects-leader"],
])(
  'if two nodes log "Became Leader" in terms 1 and %i but neither leads, the lab reports a violation of %s',
  async (term, rule) => {
    const cluster = await scripted((nodes) => {
      nodes.leader = "none";
      return {};
    });
    cluster.observer.printed("A", "[Node A] Became Leader (term 1)");
    cluster.observer.printed("B", `[Node B] Became Leader (term ${term})`);
    await expect(cluster.leader(0)).rejects.toMatchObject({ rule });
  },
);

test("a node's pause does not count towards a wait", { tags: "long" }, async () => {
  let requests = 0;
  const server = createServer((_, reply) => {
    const status = JSON.stringify({ state: ++requests > 3 ? "Leader" : "Candidate" });
    setTimeout(() => reply.end(status), requests === 2 ? 1200 : 0);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const observer = new Observer(10_000);
  onTestFinished(() => {
    observer.forget("A");
    server.close().closeAllConnections();
  });
  observer.watch("A", `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  expect(await observer.until(([node]) => node!.role === "Leader", 800)).toBe(true);
  expect(observer.pausedMs).toBeGreaterThan(1000);
});

test("the lab quotes the remedy of a protected node that refuses /status", { tags: "long" }, async () => {
  const detail = `node A is protected${", and more".repeat(20)}: restart it with --token-file`;
  const server = createServer((_, reply) =>
    reply.writeHead(403).end(JSON.stringify({ code: "protected", detail })),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  const observer = new Observer(1000);
  onTestFinished(() => {
    observer.forget("A");
    server.close().closeAllConnections();
  });
  observer.watch("A", `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await expect(observer.until(() => false, 10_000)).rejects.toThrow(detail);
});
