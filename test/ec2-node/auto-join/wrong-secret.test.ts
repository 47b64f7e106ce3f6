import { vi } from "vitest";
import { startNode } from "../../../ec2-node/start-node.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { LONG_TIMINGS } from "../../support/process/timings.ts";
import { until } from "../../support/until.ts";

const HOST = "127.0.0.1";
const SECRET = "the-secret-that-the-members-share";
const CAUSE =
  "refuses this node: invalid credentials: this route requires the cluster's secret; give every node the same secret";

// The cases run at once, because they mostly wait for real election timeouts.
test.concurrent.for([
  ["in", "ABCD"],
  ["outside", "ABC"],
] as const)(
  "with a wrong secret, an auto-join node %s its peer list bootstraps no cluster, is not added and logs why",
  { tags: "long" },
  async ([, ownList], { sandbox, expect }) => {
    const ports = await sandbox.ports(4);
    const portOf = (id: string) => ports["ABCD".indexOf(id)]!;
    const optionsOf = (id: string, listed = "ABC") => ({
      id,
      host: HOST,
      port: portOf(id),
      dataDir: sandbox.folder(id),
      peers: [...listed].map((peer) => `${peer}=${HOST}:${portOf(peer)}`),
      autoJoin: true,
      secret: SECRET,
      timings: LONG_TIMINGS,
    });
    await using a = await startNode(optionsOf("A"));
    await using b = await startNode(optionsOf("B"));
    await using c = await startNode(optionsOf("C"));
    const members = [a, b, c];
    await until("the cluster is healthy", () => members.every((member) => member.health().healthy));

    const lines: string[] = [];
    const wrongSecret = vi.fn(() => "the-secret-of-some-other-cluster");
    const options = optionsOf("D", ownList);
    await using refused = await startNode({
      ...options,
      secret: wrongSecret,
      timings: { heartbeatMs: 50, electionTimeoutMinMs: 150, electionTimeoutMaxMs: 300 },
      log: (line) => lines.push(line),
    });
    await expect.poll(() => lines.join("\n"), { timeout: 20_000 }).toContain(`${a.url} ${CAUSE}`);
    // Each RPC reads the secret. Four surveys of the three members outlast two of the node's election timeouts.
    wrongSecret.mockClear();
    await until("the node has surveyed four more times", () => wrongSecret.mock.calls.length >= 12);
    expect(refused.status()).toMatchObject({ term: 0, raft: { clusterId: null, lastIndex: 0 } });
    expect(refused.health()).toEqual({ healthy: false, reason: expect.stringContaining(CAUSE) });
    await a.execute("SET x=1");
    for (const member of members) {
      const peers = member.status().raft.peers.map(({ id }) => id);
      expect([member.id, ...peers].sort()).toEqual(["A", "B", "C"]);
    }

    // The node joins with the right secret and the same directory, so the secret was the only obstacle.
    await refused.stop();
    await using corrected = await startNode(options);
    await until("the node is a voter", () => corrected.health().healthy && a.status().raft.clusterSize === 4);
    expect(corrected.status().raft.clusterId).toBe(a.status().raft.clusterId);
  },
);
