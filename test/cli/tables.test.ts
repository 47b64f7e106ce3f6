import { describe, expect, test } from "vitest";
import { assessCluster, clusterTable } from "../../cli/support/cluster/cluster-view.ts";
import type { NodeReport } from "../../cli/support/cluster/node-report.ts";
import { readStatus } from "../../cli/support/cluster/node-report.ts";
import { failure, resultText } from "../../cli/support/cluster/reply-text.ts";
import { textTable } from "../../cli/support/terminal/text-table.ts";

const addresses: Record<string, string> = {
  A: "http://127.0.0.1:8000",
  B: "http://127.0.0.1:8001",
  C: "http://127.0.0.1:8002",
};

interface Said {
  state?: string;
  term?: number;
  leader?: string | null;
  healthy?: boolean;
  lastIndex?: number;
  problem?: string | null;
  quiet?: boolean;
  lags?: Record<string, number>;
  /** Further fields under `raft`. */
  raft?: object;
}

/** Builds a node's status report by parsing the JSON that the node would send. */
function said(node: string, said: Said = {}): NodeReport {
  const peers = Object.entries(addresses)
    .filter(([id]) => id !== node)
    .map(([id, address]) => ({
      id,
      address,
      matchIndex: null,
      lag: said.lags?.[id] ?? null,
      contactMs: null,
    }));
  const status = readStatus(
    JSON.parse(
      JSON.stringify({
        node,
        state: said.state ?? "Follower",
        term: said.term ?? 3,
        leader: said.leader === undefined ? "A" : said.leader,
        log: [{ term: 3, cmd: "SET x=5" }],
        commitIndex: 4,
        logStart: 4,
        raft: {
          lastIndex: said.lastIndex ?? 7,
          clusterSize: 3,
          quiet: said.quiet ?? false,
          peers,
          problem: said.problem ?? null,
          ...said.raft,
        },
      }),
    ),
  );
  if (status === null) throw new Error("not a status");
  return { url: addresses[node] ?? "", status, healthy: said.healthy ?? true };
}

function away(node: string): NodeReport {
  return { url: addresses[node] ?? "", status: null, reason: "connection refused" };
}

const leaderA = () => said("A", { state: "Leader", lags: { B: 0, C: 12 } });

describe("the table of a cluster", () => {
  test("the status table shows role, term, leader, log, commit and lag of each node", () => {
    expect(clusterTable([leaderA(), said("B"), said("C")])).toEqual([
      "node  role      term  leader  log  commit  lag  address",
      "A     Leader    3     A       5    4       0    http://127.0.0.1:8000",
      "B     Follower  3     A       5    4       0    http://127.0.0.1:8001",
      "C     Follower  3     A       5    4       12   http://127.0.0.1:8002",
    ]);
  });

  test("the status table shows an unreachable node with the lag that the leader reports", () => {
    expect(clusterTable([leaderA(), said("B"), away("C")]).at(-1)).toBe(
      "C     -         -     -       -    -       12   http://127.0.0.1:8002  (connection refused)",
    );
  });

  test("the status table explains why a node is not participating", () => {
    const table = clusterTable([leaderA(), said("B", { problem: "its list has 5 nodes,\u001b[0m ours 3" })]);
    expect(table.at(-1)).toBe("B: its list has 5 nodes,\\u001b[0m ours 3");
  });
});

describe("a quorum", () => {
  test.each<[string, NodeReport[], boolean]>([
    ["all three nodes up", [leaderA(), said("B"), said("C")], true],
    ["two of three nodes up", [leaderA(), said("B"), away("C")], true],
    ["an isolated leader that has not stepped down", [leaderA(), away("B"), away("C")], false],
    ["two followers of a dead leader", [away("A"), said("B"), said("C")], false],
    [
      "no node leads",
      [said("A", { leader: null }), said("B", { leader: null }), said("C", { leader: null })],
      false,
    ],
    ["followers in different terms", [leaderA(), said("B", { term: 2 }), said("C", { term: 2 })], false],
    [
      "a deposed leader beside the new one",
      [leaderA(), said("B", { state: "Leader", term: 4, leader: "B" }), said("C", { term: 4, leader: "B" })],
      true,
    ],
    ["no node answers", [away("A"), away("B"), away("C")], false],
    ["only a healthy follower is queried", [said("B")], true],
    ["only an unhealthy follower is queried", [said("B", { healthy: false })], false],
  ])("`status` decides correctly whether there is a quorum: %s (case %#)", (_name, reports, quorum) => {
    expect(assessCluster(reports).quorum).toBe(quorum);
  });

  test("nodes of different clusters are never reported as a quorum, even if one cluster is healthy", () => {
    const of = (clusterId: string) => ({ raft: { clusterId } });
    const reports = [
      said("A", { state: "Leader", ...of("one") }),
      said("B", of("one")),
      said("C", of("two")),
    ];
    expect(assessCluster(reports)).toMatchObject({
      quorum: false,
      summary: "the nodes belong to different clusters: A, B in one; C in two",
    });
  });

  test("a learner does not count toward a quorum", () => {
    expect(assessCluster([leaderA(), said("D", { raft: { learner: true } }), away("B")]).quorum).toBe(false);
  });

  test("the summary says whether a majority is down or has not elected a leader", () => {
    const alone = (id: string) => said(id, { leader: null });
    expect(assessCluster([alone("A"), away("B"), away("C")]).summary).toBe(
      "no quorum: no leader; 1 of 3 nodes responded, and a majority is 2",
    );
    expect(assessCluster([alone("A"), alone("B"), away("C")]).summary).toBe(
      "no quorum: no leader has been elected, although 2 of 3 nodes responded",
    );
  });

  test("a node that is listed twice counts once toward a quorum", () => {
    expect(assessCluster([leaderA(), leaderA(), away("B")]).quorum).toBe(false);
  });

  test("a majority of quiesced nodes counts as a quorum without a leader, because they elect one on demand", () => {
    const asleep = (id: string) => said(id, { leader: null, quiet: true });
    expect(assessCluster([asleep("A"), asleep("B"), away("C")])).toEqual({
      leader: null,
      quorum: true,
      summary: "2 of 3 nodes are quiesced until needed",
    });
    expect(assessCluster([asleep("A"), away("B"), away("C")]).quorum).toBe(false);
    expect(assessCluster([asleep("A"), said("B", { leader: null, term: 4 }), away("C")]).quorum).toBe(false);
  });
});

test("the status parser rejects a response that is not a node's status", () => {
  for (const body of [
    undefined,
    null,
    1,
    "x",
    [],
    {},
    { node: "A" },
    { node: "A", state: "Leader", term: "3" },
  ]) {
    expect(readStatus(body)).toBeNull();
  }
});

test("a text table aligns its columns and escapes control characters", () => {
  expect(
    textTable([
      ["a", "long"],
      ["x\ny", "b"],
    ]),
  ).toEqual(["a     long", "x\\ny  b"]);
});

describe("printing a command's result", () => {
  test.each([
    ["OK", "OK"],
    ["a\u001b[0m\n", "a\\u001b[0m\\n"],
    [null, "null"],
    [true, "true"],
    [1, "1"],
    [{ base64: "/w==" }, '{"base64":"/w=="}'],
  ])("the command result %j is printed with its index, term and leader", (result, line) => {
    expect(resultText({ ok: true, index: 0, term: 3, leader: "A", result })).toBe(
      `${line}\n(index 0, term 3, leader A)`,
    );
  });

  test("an error message mentions an unknown outcome only once", () => {
    const detail =
      "timed out waiting for a majority to confirm the command; it may have been carried out, or may still be";
    expect(failure("http://h:1", { status: 503, body: { detail, outcome: "unknown" } }).message).toBe(detail);
  });

  test("a failed command's message has the node's error and whether the command was executed", () => {
    const body = { code: "no-leader", detail: "there is no leader", outcome: "none" };
    expect(failure("http://h:1", { status: 503, body }).message).toBe(
      "there is no leader (it was not applied)",
    );
    expect(failure("http://h:1", { status: 503, body: { ...body, outcome: "unknown" } }).message).toBe(
      "there is no leader (outcome unknown: it may have been applied, or may still be)",
    );
    expect(failure("http://h:1", { status: 404, body: undefined }).message).toContain("HTTP 404");
  });
});
