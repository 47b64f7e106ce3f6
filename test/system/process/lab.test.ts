import { describe, expect } from "vitest";
import { IS_WINDOWS } from "../../support/machine.ts";
import { Cluster } from "../../support/process/cluster.ts";
import { call, post } from "../../support/process/http.ts";
import { expectStatuses, runLab } from "../../support/process/lab-script.ts";
import type { ProcessNode } from "../../support/process/node.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

/** Tests exact compatibility with the original lab that this project replaces: its command lines, responses and log output. */

/** The peer arguments in the format of each original lab report, as the shell splits them. */
const REPORTS: readonly (readonly [report: string, peers: (ports: readonly number[]) => string[]])[] = [
  [
    "--peers as comma-separated URLs",
    (ports) => ["--peers", ports.map((port) => `http://127.0.0.1:${port}`).join(",")],
  ],
  [
    "--peers as two host:port arguments",
    ([one, two]) => ["--peers", `127.0.0.1:${one},`, `127.0.0.1:${two}`],
  ],
];

async function labCluster(
  sandbox: Sandbox,
  ids: string,
  peers: (ports: readonly number[]) => string[],
): Promise<Cluster> {
  const ports = await sandbox.ports(ids.length);
  return new Cluster(
    [...ids].map((id, position) => {
      const others = ports.filter((_, other) => other !== position);
      return sandbox.node({ id, port: ports[position]!, words: peers(others) });
    }),
  );
}

describe.concurrent.each(REPORTS)("%s", (_report, peers) => {
  test("the lab's steps pass: startup, election, replication, leader crash, follower crash, reads and restart", async ({
    sandbox,
  }) => {
    const cluster = await labCluster(sandbox, "ABC", peers);
    cluster.start();
    for (const node of cluster.nodes) await node.started();
    const stop = async (node: ProcessNode) => {
      // On Windows one process cannot press CTRL+C for another.
      if (IS_WINDOWS) await node.kill();
      else expect(await node.stop()).toEqual({ code: 0, signal: null });
      return async () => {
        node.start();
        await node.started();
      };
    };
    await runLab({
      cluster,
      stopLeader: stop,
      stopFollower: stop,
      async restart() {
        await Promise.all(cluster.nodes.map((node) => node.kill()));
        cluster.start();
      },
    });
  });
});

test.concurrent("every node accepts each of the lab's command routes, fields and syntaxes", {
  tags: "long",
}, async ({ sandbox }) => {
  const cluster = await sandbox.cluster("ABC");
  cluster.start();
  const leader = await cluster.leader();
  const { term } = await leader.status();
  const [one, two] = cluster.others(leader) as [ProcessNode, ProcessNode];
  const sent: readonly (readonly [node: ProcessNode, path: string, body: unknown, result: unknown])[] = [
    [leader, "/command", { cmd: "SET x=5" }, "OK"],
    [one, "/command", { command: "SET x = 6" }, "OK"],
    [two, "/client", { cmd: "set x=1" }, "OK"],
    [leader, "/client", { command: "  Set  y=a=b c " }, "OK"],
    [one, "/client_command", { cmd: "SET x=" }, "OK"],
    [two, "/client_command", { command: "CAS y a z" }, false],
    [leader, "/command", { cmd: "DEL nothing" }, 0],
    [one, "/command?pretty", { cmd: "DEL y" }, 1],
    [two, "/command?timeout=5s", { cmd: "cas absent 1 2" }, false],
  ];
  for (const [index, [node, path, body, result]] of sent.entries()) {
    const reply = await post(`${node.url}${path}`, body);
    expect([reply.status, JSON.parse(reply.text)], `${path} ${JSON.stringify(body)}`).toEqual([
      200,
      { ok: true, index, term, leader: leader.id, result },
    ]);
  }
  // A read appends no log entry. Its response has the commitIndex at which it was served.
  for (const node of cluster.nodes) {
    const read = { ok: true, index: sent.length - 1, term, leader: leader.id };
    expect(JSON.parse((await node.command("get x")).text)).toEqual({ ...read, result: "" });
    expect(JSON.parse((await node.command("GET y")).text)).toEqual({ ...read, result: null });
  }
  // curl uses this content type if the user gives no header.
  const headers = { "content-type": "application/x-www-form-urlencoded" };
  const bare = await call(`${one.url}/command`, { method: "POST", body: '{"cmd":"SET w=1"}', headers });
  expect(bare.status).toBe(200);

  const shown = [
    "SET x=5",
    "SET x = 6",
    "set x=1",
    "Set  y=a=b c",
    "SET x=",
    "CAS y a z",
    "DEL nothing",
    "DEL y",
  ];
  const log = [...shown, "cas absent 1 2", "SET w=1"].map((cmd): [number, string] => [term, cmd]);
  await expectStatuses(cluster, leader, log);
  await two.process.line(`[Node ${two.id}] Apply → Set  y=a=b c`);
});

test.concurrent("with the header `raft-forward: never`, a follower rejects a command with the student lab's error format", {
  tags: "long",
}, async ({ sandbox }) => {
  const cluster = await sandbox.cluster("ABC");
  cluster.start();
  const leader = await cluster.leader();
  const follower = await cluster.follower();
  const headers = { "raft-forward": "never" };
  for (const cmd of ["SET x=5", "GET x"]) {
    const refused = await follower.command(cmd, { headers });
    expect(refused.status).toBe(403);
    const prefix = `{"ok":false,"error":"Not leader","leader":"${leader.id}","leaderUrl":"${leader.url}"`;
    expect(refused.text.slice(0, prefix.length)).toBe(prefix);
    expect(JSON.parse(refused.text)).toMatchObject({ code: "not-leader" });
    expect((await leader.command(cmd, { headers })).status).toBe(200);
  }
  await Promise.all(cluster.others(follower).map((node) => node.kill()));
  const lost = await until("the last one to have no leader", async () => {
    const reply = await follower.command("SET x=6", { headers });
    return reply.status === 503 ? reply : null;
  });
  expect(JSON.parse(lost.text)).toMatchObject({ ok: false, code: "no-leader", outcome: "none" });
  expect((await follower.status()).log.map(({ cmd }) => cmd)).toEqual(["SET x=5"]);
});

test.concurrent("a single node keeps its data across a restart, and another id cannot use its directory", async ({
  sandbox,
}) => {
  const cluster = await sandbox.cluster("A");
  const [node] = cluster.nodes as [ProcessNode];
  node.start();
  await cluster.leader();
  const { term } = await node.status();
  await node.commandWithRetry("SET x=5");
  await expectStatuses(cluster, node, [[term, "SET x=5"]]);
  await node.kill();
  const args = ["node", "--id", "B", "--port", String(node.port), "--data-dir", node.dataDirectory];
  const stranger = sandbox.raftLite("B in A's directory", args);
  expect(await stranger.ended()).toEqual({ code: 1, signal: null });
  expect(stranger.stderr).toMatch(
    /^raft-lite: This data belongs to node A, not to node B\. [^\n]*--id A[^\n]*\n$/,
  );
  node.start();
  await cluster.leader();
  await expectStatuses(cluster, node, [[term, "SET x=5"]]);
});
