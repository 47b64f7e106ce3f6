import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request as plainRequest } from "node:http";
import type { RequestOptions } from "node:https";
import { request as tlsRequest } from "node:https";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, vi } from "vitest";
import { createCa } from "../../../cli/certs/issue.ts";
import { allowsChaos } from "../../../cli/chaos/node-chaos.ts";
import type { StartOptions } from "../../../cli/start/start-options.ts";
import { holdPorts } from "../../../cli/start/stopped-ports.ts";
import { PEER_PROTOCOL } from "../../../ec2-node/peers/peer-frames.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import { defineObject } from "../../../shared/programs/objects/define-object.ts";
import { DIGEST_HEADER, TYPED_VALUE_TYPE } from "../../../shared/protocol/object-calls.ts";
import type { TestSet } from "../../ec2-node/tls/support.ts";
import { ask, writeSet } from "../../ec2-node/tls/support.ts";
import { call } from "../../support/process/http.ts";
import { Sandbox, test } from "../../support/process/sandbox-test.ts";
import { POLLING, until } from "../../support/until.ts";

/** Tests that each protection reaches every path of a real node, however the node is configured. */

const ADMIN = "admin".repeat(6);
const APP = "app".repeat(10);
const SECRET = "secret".repeat(5);
const TOKENS = `admin ${ADMIN} all\napp ${APP} write:app/\n`;
const ORIGIN = "https://tools.example";
const HOST_NAME = "raft.example";
const UPGRADE = { connection: "upgrade", upgrade: PEER_PROTOCOL };
const ca = await createCa();

const bearer = (credential: string) => ({ authorization: `Bearer ${credential}` });

/** Resolves when the response begins, which may be a stream or an upgrade. */
async function begin(url: string, options: RequestOptions): Promise<IncomingMessage> {
  const sent = (url.startsWith("https:") ? tlsRequest : plainRequest)(url, { agent: false, ...options });
  // Without a `connection: close` header, a request may take the fast path.
  if (!sent.hasHeader("connection")) sent.setHeader("connection", "keep-alive");
  sent.end();
  const [reply] = await Promise.race([once(sent, "response"), once(sent, "upgrade")]);
  return reply.on("error", () => {});
}

async function statusOf(url: string, options: RequestOptions): Promise<number | undefined> {
  const { statusCode, socket } = await begin(url, options);
  socket.destroy();
  return statusCode;
}

interface Setup {
  readonly sandbox: Sandbox;
  readonly port: number;
  readonly clientPort: number;
  readonly tls: TestSet["files"] | undefined;
}

function flagsOf({ port, clientPort, tls }: Setup): [name: string, value: string][] {
  return Object.entries({
    id: "A",
    host: "127.0.0.1",
    port: `${port}`,
    "client-port": `${clientPort}`,
    "token-file": "tokens",
    "secret-file": "secret",
    "allow-origin": ORIGIN,
    "host-name": HOST_NAME,
    "audit-log": "audit",
    ...(tls && { "tls-cert": tls.certFile, "tls-key": tls.keyFile, "tls-ca": tls.caFile }),
  });
}

const STARTS = {
  async flags(setup: Setup) {
    const words = flagsOf(setup).flatMap(([name, value]) => [`--${name}`, value]);
    await setup.sandbox.raftLite("A", ["node", ...words]).line(/Started on port/);
  },
  async variables(setup: Setup) {
    const env: NodeJS.ProcessEnv = { ...process.env, RAFT_CHAOS: "0", RAFT_TLS_OPTIONAL: "0" };
    for (const [name, value] of flagsOf(setup)) env[`RAFT_${name.toUpperCase().replace("-", "_")}`] = value;
    await setup.sandbox.raftLite("A", ["node"], { env }).line(/Started on port/);
  },
  async startNode({ sandbox, ...options }: Setup) {
    const file = (name: string) => () => readFileSync(join(sandbox.directory, name), "utf8");
    const node = await startNode({
      ...options,
      id: "A",
      dataDir: sandbox.folder("A"),
      token: file("tokens"),
      secret: file("secret"),
      allowOrigins: [ORIGIN],
      hostNames: [HOST_NAME],
    });
    sandbox.atEnd(() => node.stop());
  },
};

describe.each([
  ["flags", "http"],
  ["variables", "https"],
  ["startNode", "http"],
  ["startNode", "https"],
] as const)("a node that is configured by %s, over %s", (how, scheme) => {
  let sandbox: Sandbox;
  let peers: string;
  let clients: string;
  let certificate: TestSet["pem"];
  const write = (name: string, text: string) => writeFileSync(join(sandbox.directory, name), text);
  // With an empty `servername`, the certificate is checked against the address, and not against a `host` header.
  const status = (method: string, url: string, headers = {}) =>
    statusOf(url, { ...certificate, servername: "", method, headers });
  const asPeer = async (url: string, headers = {}) => ({
    rpc: await status("POST", `${url}/raft`, headers),
    hasStream: (await status("GET", `${url}/raft`, { ...headers, ...UPGRADE })) === 101,
  });
  /** An admitted RPC fails only on its empty body. */
  const ADMITTED = { rpc: 400, hasStream: true };

  beforeAll(async () => {
    sandbox = new Sandbox();
    const [port, clientPort] = (await sandbox.ports(2)) as [number, number];
    const { files, pem } = await writeSet(sandbox.directory, ca);
    certificate = pem;
    peers = `${scheme}://127.0.0.1:${port}`;
    clients = `${scheme}://127.0.0.1:${clientPort}`;
    write("tokens", TOKENS);
    write("secret", SECRET);
    await STARTS[how]({ sandbox, port, clientPort, tls: scheme === "https" ? files : undefined });
    await until("a write", async () => (await status("PUT", `${peers}/v1/kv/app/a`, bearer(APP))) === 200);
  });
  afterAll(() => sandbox.dispose());

  test.for([
    ["PUT", "/v1/kv/private"],
    ["GET", "/v1/kv/?recurse"],
    ["GET", "/v1/kv/private?stream"],
    ["DELETE", "/v1/kv/private"],
    ["GET", "/v1/backup"],
  ] as const)("%s %s needs a token with the permission, on both ports", async ([method, path]) => {
    for (const url of [peers + path, clients + path]) {
      expect(await status(method, url)).toBe(401);
      expect(await status(method, url, bearer("wrong"))).toBe(401);
      expect(await status(method, url, bearer(APP))).toBe(403);
      expect(await status(method, url, bearer(ADMIN))).toBe(200);
    }
  });

  test("RPCs and peer streams need the secret", async () => {
    for (const headers of [{}, bearer("wrong"), bearer(ADMIN)])
      expect(await asPeer(peers, headers)).toEqual({ rpc: 401, hasStream: false });
    expect(await asPeer(peers, bearer(SECRET))).toEqual(ADMITTED);
  });

  test("the client port takes no RPC and no peer stream", async () => {
    expect(await asPeer(clients, bearer(SECRET))).toEqual({ rpc: 403, hasStream: false });
  });

  test("browsers need an allowed origin and host name, and never reach the peer routes", async () => {
    for (const url of [peers, clients]) {
      const put = (headers: object) => status("PUT", `${url}/v1/kv/app/a`, { ...bearer(APP), ...headers });
      expect(await put({ origin: ORIGIN })).toBe(200);
      expect(await put({ origin: "https://other.example" })).toBe(403);
      expect(await put({ "sec-fetch-site": "cross-site" })).toBe(403);
      // A token passes under any host name, so only a request without one shows which names are known.
      const under = (host: string) => status("GET", `${url}/status`, { host, "accept-language": "en" });
      expect([await under(HOST_NAME), await under("other.example")]).toEqual([401, 403]);
      expect(await put({ host: "other.example", "accept-language": "en" })).toBe(200);
    }
    expect(await status("POST", `${peers}/raft`, { ...bearer(SECRET), origin: ORIGIN })).toBe(403);
  });

  test("there are no chaos routes", async () => {
    for (const url of [peers, clients])
      expect(await status("POST", `${url}/chaos/reconnect`, bearer(ADMIN))).toBe(404);
  });

  if (scheme === "https")
    test("the secret replaces neither TLS nor a peer's certificate", async () => {
      const headers = bearer(SECRET);
      const plain = (url: string) => url.replace("https:", "http:");
      for (const options of [{ method: "POST", headers }, { headers: { ...headers, ...UPGRADE } }]) {
        expect(await statusOf(`${peers}/raft`, { ...options, ca: ca.cert })).toBe(403);
        expect(await statusOf(`${plain(peers)}/raft`, options)).toBe(400);
      }
      for (const url of [peers, clients])
        expect(await status("GET", `${plain(url)}/v1/kv/app/a`, headers)).toBe(400);
    });

  if (how !== "startNode")
    test("the audit log has the writes of both ports, and no credential", async () => {
      await status("PUT", `${peers}/v1/kv/app/first`, bearer(SECRET));
      await status("PUT", `${clients}/v1/kv/app/second?token=${APP}`);
      const log = () => readFileSync(join(sandbox.directory, "audit"), "utf8");
      await expect.poll(log, POLLING).toMatch(/app\/first.*\n.*"app","from":"127.0.0.1".*app\/second/);
      for (const credential of [ADMIN, APP, SECRET]) expect(log()).not.toContain(credential);
    });

  test("a replaced token or secret stops working, and the token's watch stream ends", async () => {
    const [token, secret] = ["next".repeat(8), "other".repeat(6)];
    const watch = await begin(`${clients}/v1/kv/app/a?stream`, { ca: ca.cert, headers: bearer(APP) });
    expect(watch.resume().statusCode).toBe(200);
    write("tokens", TOKENS.replace(APP, token));
    write("secret", secret);
    for (const url of [`${peers}/v1/kv/app/a`, `${clients}/v1/kv/app/a`]) {
      for (const old of [APP, SECRET])
        await expect.poll(() => status("GET", url, bearer(old)), POLLING).toBe(401);
      expect(await status("DELETE", url, bearer(token))).toBe(200);
    }
    expect(await asPeer(peers, bearer(SECRET))).toEqual({ rpc: 401, hasStream: false });
    expect(await asPeer(peers, bearer(secret))).toEqual(ADMITTED);
    await until("the watch ends", () => watch.destroyed);
  });
});

test("RAFT_SECRET protects the peer routes, and the routes of RAFT_CHAOS need all permissions", async ({
  sandbox,
}) => {
  const [port] = await sandbox.ports(1);
  writeFileSync(join(sandbox.directory, "tokens"), TOKENS);
  const env = { RAFT_CHAOS: "1", RAFT_SECRET: SECRET };
  const node = sandbox.node({ id: "A", port: port!, words: ["--token-file", "tokens"], env });
  node.start();
  await node.process.line(/Started on port/);
  const post = (path: string, headers = {}) => statusOf(node.url + path, { method: "POST", headers });
  expect([await post("/raft"), await post("/raft", bearer(SECRET))]).toEqual([401, 400]);
  for (const path of ["/chaos/cut", "/A/chaos/reconnect"]) {
    expect(await post(path)).toBe(401);
    expect(await post(path, bearer(APP))).toBe(403);
    expect(await post(path, { ...bearer(ADMIN), origin: ORIGIN })).toBe(403);
    expect(await statusOf(node.url + path, { headers: bearer(ADMIN) })).toBe(405);
    expect(await post(path, bearer(ADMIN))).toBe(200);
  }
});

test("RAFT_CHAOS=0 turns chaos off where it is the default, and other words are rejected", ({ sandbox }) => {
  sandbox.atEnd(() => vi.unstubAllEnvs());
  vi.stubEnv("RAFT_CHAOS", "0");
  expect(allowsChaos(true)).toBe(false);
  vi.stubEnv("RAFT_CHAOS", "off");
  expect(() => allowsChaos(true)).toThrow("set it to 0 or 1");
});

test("the port of a stopped node refuses chaos requests from other sites", async ({ sandbox }) => {
  const nodes = [{ id: "A", port: 0, url: "http://127.0.0.1:0" }];
  const options = { host: "127.0.0.1", nodes, pages: { allowOrigins: [ORIGIN] } } as unknown as StartOptions;
  const [server] = await holdPorts(options, options.nodes, async () => ({ stopped: false, cut: false }));
  sandbox.atEnd(() => server!.close(0));
  const from = (origin: string) =>
    statusOf(`${server!.url}/chaos/start`, { method: "POST", headers: { origin } });
  expect([await from("https://other.example"), await from(ORIGIN)]).toEqual([403, 200]);
});

test("forwarded and relayed requests have only the caller's permissions", async ({ sandbox }) => {
  const { files: tls } = await writeSet(sandbox.directory, ca);
  const ports = await sandbox.ports(2);
  const start = (id: string, at: number) => {
    const place = {
      id,
      port: ports[at]!,
      peers: [`127.0.0.1:${ports[1 - at]}`],
      dataDir: sandbox.folder(id),
    };
    return startNode({ ...place, tls, token: TOKENS, secret: SECRET });
  };
  await using a = await start("A", 0);
  await using b = await start("B", 1);
  const send = (method: string, url: string, token: string) =>
    ask(url, { ca: ca.cert, method, headers: bearer(token) });
  for (const { url } of [a, b]) {
    await until("a write", async () => (await send("PUT", `${url}/v1/kv/private`, ADMIN)).status === 200);
    expect((await send("PUT", `${url}/v1/kv/private`, APP)).status).toBe(403);
  }
  const keys = (token: string) => send("GET", `${a.url}/v1/observe/list?node=B`, token);
  await until("B has the key", async () => (await keys(ADMIN)).body.includes("private"));
  expect(await keys(APP)).toMatchObject({ status: 200, body: expect.not.stringContaining("private") });
});

describe("an object's methods", () => {
  async function open(sandbox: Sandbox, remote: boolean) {
    const state = { tokens: `admin ${ADMIN} all\napp ${APP} write:*`, reads: 0 };
    const counter = defineObject({
      remote,
      initial: () => ({ count: 0 }),
      commands: { add: (own) => ++own.count },
      reads: {
        count(own) {
          state.reads++;
          return own.count;
        },
      },
    });
    const place = { id: "A", port: 0, dataDir: sandbox.folder("A") };
    const node = await startNode({
      ...place,
      stateMachine: counter.create(),
      token: () => state.tokens,
      secret: SECRET,
    });
    sandbox.atEnd(() => node.stop());
    const post = (method: string, token: string) =>
      call(`${node.url}/v1/object/${method}`, {
        method: "POST",
        headers: { ...bearer(token), "content-type": TYPED_VALUE_TYPE },
      });
    return { state, post };
  }

  test("are not served without `remote`", async ({ sandbox }) => {
    const { post } = await open(sandbox, false);
    expect((await post("add", ADMIN)).status).toBe(404);
  });

  test("need all permissions, also at the end of a long poll", async ({ sandbox }) => {
    const { state, post } = await open(sandbox, true);
    for (const method of ["add", "count", "count?watch="])
      expect([(await post(method, "wrong")).status, (await post(method, APP)).status]).toEqual([401, 403]);
    const { status, headers, text } = await post("count?watch=", ADMIN);
    expect(status, text).toBe(200);
    state.reads = 0;
    const waiting = post(`count?watch=${encodeURIComponent(String(headers[DIGEST_HEADER]))}`, ADMIN);
    await until("the poll waits", () => state.reads > 0);
    state.tokens = `admin ${ADMIN} write:*`;
    expect((await post("add", SECRET)).status).toBe(200);
    expect((await waiting).status).toBe(403);
  });
});
