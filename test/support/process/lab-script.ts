import { expect } from "vitest";
import { until } from "../until.ts";
import type { Cluster } from "./cluster.ts";
import { call } from "./http.ts";
import type { TestNode } from "./test-node.ts";

/** What `curl HOST:PORT/status` begins with: the lab's fields in the lab's order. */
function labStatus(
  node: TestNode,
  leader: TestNode,
  term: number,
  log: readonly [term: number, cmd: string][],
): string {
  const state = node === leader ? "Leader" : "Follower";
  const entries = log.map(([of, cmd]) => `{"term":${of},"cmd":"${cmd}"}`).join(",");
  const commitIndex = log.length - 1;
  return `{"node":"${node.id}","state":"${state}","term":${term},"leader":"${leader.id}","log":[${entries}],"commitIndex":${commitIndex},`;
}

/** Waits until every node's /status begins with exactly the lab's fields for this leader and log. */
export async function expectStatuses<Node extends TestNode>(
  cluster: Cluster<Node>,
  leader: Node,
  log: readonly [number, string][],
): Promise<void> {
  const { term } = await leader.status();
  for (const node of cluster.running) {
    const wanted = labStatus(node, leader, term, log);
    await until(`${node.id} shows ${wanted}`, async () => {
      const { text } = await call(`${node.url}/status`);
      if (!text.startsWith(wanted)) throw new Error(text);
      return true;
    });
  }
}

/** Checks the lab's log lines for an election. Each term must have a Candidate line, and at most one per node. */
async function expectElectionLines(
  cluster: Cluster<TestNode>,
  leader: TestNode,
  term: number,
): Promise<void> {
  // Wait for the line, because output may arrive later than the HTTP response.
  await leader.line(`[Node ${leader.id}] Became Leader (term ${term})`);
  expect(leader.lines).toContain(`[Node ${leader.id}] Timeout → Candidate (term ${term})`);
  expect(leader.lines.some((line) => /^\[Node .\] Vote received from .$/.test(line))).toBe(true);
  for (let risen = 1; risen <= term; risen++) {
    const line = (node: TestNode) => `[Node ${node.id}] Timeout → Candidate (term ${risen})`;
    const counts = cluster.nodes.map((node) => node.lines.filter((one) => one === line(node)).length);
    expect(Math.max(...counts), `candidacies of one node in term ${risen}`).toBe(1);
  }
  const candidacies = cluster.nodes.flatMap((node) => node.lines.filter((one) => one.includes("Candidate")));
  for (const one of candidacies) expect(one).toMatch(/^\[Node .\] Timeout → Candidate \(term \d+\)$/);
}

/** A running cluster, with the host's ways to stop and restart its nodes. */
export interface LabScriptHarness<Node extends TestNode> {
  readonly cluster: Cluster<Node>;
  /** Stops the leader. Resolves with a function that restarts it. */
  stopLeader(leader: Node): Promise<() => Promise<void>>;
  /** Stops a follower. Resolves with a function that restarts it, or waits until it has restarted by itself. */
  stopFollower(follower: Node): Promise<() => Promise<void>>;
  /** Ends everything at once, and starts it again with the state it had. */
  restart(): Promise<void>;
  /** Set for Durable Objects, whose leader may resume its term after a restart. */
  readonly mayResumeTerm?: true;
}

/** Runs all scenarios of the lab, then restarts the cluster and checks the stored state. */
export async function runLab<Node extends TestNode>(harness: LabScriptHarness<Node>): Promise<void> {
  const { cluster } = harness;
  const first = await cluster.leader();
  const { term } = await first.status();
  await expectStatuses(cluster, first, []);
  await expectElectionLines(cluster, first, term);
  for (const node of cluster.others(first))
    await node.line(`[Node ${node.id}] Follows ${first.id} (term ${term})`);

  const reply = await first.command("SET x=5");
  expect(reply.status).toBe(200);
  expect(reply.headers["content-type"]).toBe("application/json");
  expect(reply.text).toBe(`{"ok":true,"index":0,"term":${term},"leader":"${first.id}","result":"OK"}`);
  const log: [number, string][] = [[term, "SET x=5"]];
  await expectStatuses(cluster, first, log);
  await first.line(`[Leader ${first.id}] Append log entry SET x=5`);
  await first.line(`[Leader ${first.id}] Entry committed (index=0)`);
  for (const node of cluster.nodes) await node.line(`[Node ${node.id}] Apply → SET x=5`);
  for (const node of cluster.others(first)) {
    await node.line(`[Node ${node.id}] Append log {"term":${term},"cmd":"SET x=5"}`);
  }

  const returnLeader = await harness.stopLeader(first);
  const second = await cluster.leader();
  const { term: secondTerm } = await second.status();
  expect(secondTerm).toBeGreaterThan(term);
  await expectElectionLines(cluster, second, secondTerm);
  expect(JSON.parse((await second.command("SET y=10")).text)).toMatchObject({ ok: true, index: 1 });
  log.push([secondTerm, "SET y=10"]);
  await expectStatuses(cluster, second, log);

  await returnLeader();
  await expectStatuses(cluster, second, log);
  const follower = cluster.others(second).find((node) => node !== first)!;
  const returnFollower = await harness.stopFollower(follower);
  expect(JSON.parse((await second.command("SET z=20")).text)).toMatchObject({ ok: true, index: 2 });
  log.push([secondTerm, "SET z=20"]);
  await returnFollower();
  await expectStatuses(cluster, second, log);
  // Restarting a follower or the old leader must not cause another election.
  expect((await second.status()).term).toBe(secondTerm);

  for (const node of cluster.nodes) {
    expect([await node.get("x"), await node.get("y"), await node.get("z")]).toEqual(["5", "10", "20"]);
  }
  await expectStatuses(cluster, second, log);
  await expectElectionLines(cluster, second, secondTerm);

  const before = await cluster.statuses();
  await harness.restart();
  const third = await cluster.leader();
  const { term: thirdTerm } = await third.status();
  // Among Durable Objects the leader resumes its term, unless another node starts so much earlier that it is elected.
  if (harness.mayResumeTerm && third === second) expect(thirdTerm).toBeGreaterThanOrEqual(secondTerm);
  else expect(thirdTerm).toBeGreaterThan(secondTerm);
  await expectStatuses(cluster, third, log);
  for (const { node, raft } of before) {
    expect((await cluster.node(node).status()).raft).toMatchObject({
      clusterId: raft.clusterId,
      storeId: raft.storeId,
    });
  }
  expect(JSON.parse((await third.command("SET w=1")).text)).toMatchObject({ ok: true, index: 3 });
  await expectStatuses(cluster, third, [...log, [thirdTerm, "SET w=1"]]);
}
