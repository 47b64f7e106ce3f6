import { expect, onTestFinished, test } from "vitest";
import { assessCluster } from "../../../../cli/support/cluster/cluster-view.ts";
import { withOtherMembers } from "../../../../cli/support/cluster/discover-cluster.ts";
import { reportOf } from "../../../../cli/support/cluster/node-report.ts";
import { listen } from "../../../../ec2-node/http/server.ts";

/**
 * Discovers a cluster whose leader A is reached through a tunnel. For the CLI, the addresses of B and C lead to an unrelated
 * server.
 */
async function throughTunnel(relay: (id: string, status: object) => Response, ...more: string[]) {
  const server = await listen({
    host: "127.0.0.1",
    port: 0,
    handler: async (request) => {
      const { pathname, searchParams } = new URL(request.url);
      const id = searchParams.get("node") ?? "A";
      if (pathname === "/v1/observe") return relay(id, statusOf(id));
      if (pathname === "/B/status") return Response.json(statusOf("B", "other"));
      return Response.json(statusOf("A"), { status: ["/status", "/health"].includes(pathname) ? 200 : 404 });
    },
  });
  onTestFinished(() => server.close(0));
  const statusOf = (node: string, clusterId = "own") => ({
    node,
    state: node === "A" ? "Leader" : "Follower",
    term: 1,
    leader: "A",
    log: [],
    commitIndex: -1,
    raft: {
      clusterId,
      clusterSize: 3,
      peers: [..."BC"].map((id) => ({ id, address: `${server.url}/${id}` })),
    },
  });
  const given = await Promise.all(["", ...more].map((path) => reportOf(server.url + path, null, 20_000)));
  const reports = await withOtherMembers(given, null, 20_000);
  return { count: reports.length, summary: assessCluster(reports).summary };
}

test("members that the CLI cannot reach are queried through the reachable node", async () => {
  expect(await throughTunnel((_, status) => Response.json(status))).toEqual({
    count: 3,
    summary: "3 of 3 nodes follow A",
  });
});

test("a member counts as down if neither the CLI nor the node that relays its requests can reach it", async () => {
  const relay = (id: string, status: object) =>
    id !== "C" ? Response.json(status) : Response.json({ code: "node-unreachable" }, { status: 502 });
  expect((await throughTunnel(relay)).summary).toBe("2 of 3 nodes follow A");
});

test("if the only reachable node cannot relay status requests (release 0.1), the quorum summary uses that node's health", async () => {
  const { summary } = await throughTunnel(() => Response.json({}, { status: 404 }));
  expect(summary).toBe("A is in contact with a majority");
});

test("discovery adds no members if as many addresses are given as the cluster has members", async () => {
  expect((await throughTunnel((_, status) => Response.json(status), "/x", "/y")).count).toBe(3);
});

/** The reports of leader A and member B, with a token. B's address leads to a server that must not get the token. */
async function withToken(observe: (path: string, statusOf: (id: string) => object) => object | null) {
  const tokens: unknown[] = [];
  const other = await listen({
    host: "127.0.0.1",
    port: 0,
    handler: async ({ headers }) => {
      tokens.push(headers.get("authorization"));
      return Response.json({ node: "B", warning: "little space" });
    },
  });
  onTestFinished(() => other.close(0));
  const raft = { peers: [{ id: "B", address: other.url }] };
  const statusOf = (node: string) => ({
    node,
    state: node === "A" ? "Leader" : "Follower",
    term: 1,
    leader: "A",
    log: [],
    commitIndex: -1,
    raft,
  });
  const given = await listen({
    host: "127.0.0.1",
    port: 0,
    handler: async ({ url }) => {
      const { pathname } = new URL(url);
      const body = pathname.endsWith("/observe") ? observe(pathname, statusOf) : statusOf("A");
      return Response.json(body, { status: body === null ? 404 : 200 });
    },
  });
  onTestFinished(() => given.close(0));
  const reports = await withOtherMembers([await reportOf(`${given.url}/raft/A`, "t", 20_000)], "t", 20_000);
  expect(tokens).toEqual([null]);
  return reports;
}

test("when a token is used, the CLI queries each Durable Object member through the Worker's URL", async () => {
  const reports = await withToken((path, statusOf) => ({
    ...statusOf(path.split("/")[2]!),
    workerPath: "/raft",
  }));
  expect(reports[1]).toMatchObject({ status: { node: "B" }, healthy: true, healthNote: "little space" });
});

test("when a token is used and the given node cannot relay (release 0.1), the CLI asks for the other members' addresses", async () => {
  const reports = await withToken(() => null);
  expect(reports[1]).toMatchObject({ status: null, reason: "no response via A; add this address to --url" });
  expect(assessCluster(reports).quorum).toBe(true);
});
