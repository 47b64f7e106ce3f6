import { request } from "node:http";
import { createServer } from "node:net";
import { expect } from "vitest";
import { PEER_PROTOCOL } from "../../../ec2-node/peers/peer-frames.ts";
import { call, post } from "../../support/process/http.ts";
import type { ProcessNode } from "../../support/process/node.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";

/** Every peer route, in at least one of its spellings. */
const NODES_ROUTES = [
  "/raft",
  "/requestVote",
  "/request_vote",
  "/appendEntries",
  "/timeoutNow",
  "/installSnapshot",
];

interface TwoPorts {
  readonly node: ProcessNode;
  readonly clients: string;
}

/** Creates nodes that have separate peer and client ports. */
async function twoPortCluster(sandbox: Sandbox, ids: string): Promise<TwoPorts[]> {
  const ports = await sandbox.ports(2 * ids.length);
  const peers = [...ids].map((id, at) => `${id}=127.0.0.1:${ports[at]}`).join(",");
  return [...ids].map((id, at) => {
    const clientPort = ports[ids.length + at]!;
    const words = ["--client-port", String(clientPort), "--peers", peers];
    return { node: sandbox.node({ id, port: ports[at]!, words }), clients: `http://127.0.0.1:${clientPort}` };
  });
}

/** Requests an HTTP upgrade to a peer stream, and returns the response status. */
function upgrade(url: string): Promise<number> {
  return new Promise((resolve, reject) => {
    const sent = request(`${url}/raft`, {
      agent: false,
      headers: { connection: "upgrade", upgrade: PEER_PROTOCOL },
    });
    sent.on("response", (reply) => resolve(reply.resume().statusCode ?? 0));
    sent.on("upgrade", (reply, socket) => {
      socket.destroy();
      resolve(reply.statusCode ?? 0);
    });
    sent.on("error", reject).end();
  });
}

test("the client port serves all client routes and no peer routes", async ({ sandbox }) => {
  const cluster = await twoPortCluster(sandbox, "ABC");
  for (const { node } of cluster) node.start();
  for (const { node } of cluster) await node.process.line(/Started on port/);
  const [first, ...others] = cluster as [TwoPorts, ...TwoPorts[]];
  const written = await post(`${first.clients}/command?timeout=30s`, { cmd: "SET x=5" });
  expect([written.status, JSON.parse(written.text)]).toEqual([200, expect.objectContaining({ ok: true })]);
  for (const { node, clients } of [first, ...others]) {
    const port = clients.split(":")[2];
    expect(node.lines).toContain(
      `[Node ${node.id}] Started on port ${node.port}, for clients on port ${port} (protected: serves only this machine and its peers)`,
    );
    expect((await call(`${clients}/v1/kv/x?raw`)).text).toBe("5");
    expect((await call(`${clients}/v1/kv/y`, { method: "PUT", body: node.id })).text).toBe("true");
    expect((await call(`${clients}/status`)).status).toBe(200);
    expect((await call(`${clients}/health`)).status).toBe(200);
    for (const path of NODES_ROUTES) {
      const refused = await post(`${clients}${path}`, {});
      expect([path, refused.status, JSON.parse(refused.text).code]).toEqual([
        path,
        403,
        "raft-routes-closed",
      ]);
      // On the peer port, the request gets as far as validation instead of being rejected with 403.
      expect([path, (await post(`${node.url}${path}`, {})).status]).not.toEqual([path, 403]);
    }
    expect(await upgrade(clients)).toBe(403);
    const { routes } = JSON.parse((await call(`${clients}/nowhere`)).text) as { routes: string[] };
    expect(routes).toContain("POST /command");
    expect(routes.filter((route) => NODES_ROUTES.some((path) => route.endsWith(path)))).toEqual([]);
  }
  expect(await first.node.stop()).toEqual({ code: 0, signal: null });
  await expect(call(`${first.clients}/health`)).rejects.toMatchObject({ code: "ECONNREFUSED" });
  await expect(call(`${first.node.url}/health`)).rejects.toMatchObject({ code: "ECONNREFUSED" });
});

test("even with the secret, the peer routes are served only on the peer port", async ({ sandbox }) => {
  const [{ node, clients }] = (await twoPortCluster(sandbox, "A")) as [TwoPorts];
  const { url } = node;
  const running = sandbox.raftLite(
    "A",
    ["node", "--id", "A", "--port", String(node.port), "--client-port", clients.split(":")[2]!],
    { env: { ...process.env, RAFT_SECRET: "swordfish" } },
  );
  await running.line(/Started on port/);
  const headers = { authorization: "Bearer swordfish" };
  expect((await post(`${url}/raft`, {})).status).toBe(401);
  expect((await post(`${url}/raft`, {}, { headers })).status).toBe(400);
  const refused = await post(`${clients}/raft`, {}, { headers });
  expect([refused.status, JSON.parse(refused.text)]).toEqual([
    403,
    expect.objectContaining({
      code: "raft-routes-closed",
      detail: expect.stringMatching(/not served on the client port.*--port/),
    }),
  ]);
});

test("a node logs the mistake if its peer list gives a peer's client port instead of the peer port", async ({
  sandbox,
}) => {
  const [a, b] = (await twoPortCluster(sandbox, "AB")) as [TwoPorts, TwoPorts];
  const wrong = sandbox.node({ id: "B", port: b.node.port, words: ["--peers", `A=${a.clients.slice(7)}`] });
  a.node.start();
  wrong.start();
  await wrong.process.line(/not served on the client port/);
});

test("an unusable client port gives one line that names the flag, and leaves nothing open", async ({
  sandbox,
}) => {
  const [port, taken] = (await sandbox.ports(2)) as [number, number];
  const server = createServer().listen({ host: "127.0.0.1", port: taken });
  sandbox.atEnd(() => server.close());
  const start = (clientPort: number) =>
    sandbox.raftLite("A", [
      "node",
      "--id",
      "A",
      "--host",
      "127.0.0.1",
      "--port",
      String(port),
      "--client-port",
      String(clientPort),
    ]);
  const inUse = start(taken);
  expect(await inUse.ended()).toEqual({ code: 1, signal: null });
  expect(inUse.stderr).toBe(
    `raft-lite: port ${taken} is in use: stop the process that is using it, or choose another port with --client-port\n`,
  );
  const same = start(port);
  expect(await same.ended()).toEqual({ code: 2, signal: null });
  expect(same.stderr).toMatch(
    /^raft-lite: --client-port and --port are both \d+: clients and peers need separate ports\n/,
  );
  server.close();
  const good = start(taken);
  await good.line(`[Node A] Started on port ${port}, for clients on port ${taken}`);
});
