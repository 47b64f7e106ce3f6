import { once } from "node:events";
import type { IncomingMessage, RequestOptions } from "node:http";
import { Agent, request } from "node:http";
import { join } from "node:path";
import { describe, expect } from "vitest";
import { createCa } from "../../../cli/certs/issue.ts";
import { CHANNEL_PATH, CHANNEL_PROTOCOL } from "../../../ec2-node/channel.ts";
import { PEER_PROTOCOL } from "../../../ec2-node/peers/peer-frames.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import type { StartNodeOptions } from "../../../ec2-node/start-node-options.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { ask, writeSet } from "../tls/support.ts";

const CREDENTIAL = "the-credential-of-this-test-cluster";
const BEARER = { authorization: `Bearer ${CREDENTIAL}` };
const PROXIED = { "x-forwarded-for": "192.0.2.7" };
const STREAM = { connection: "upgrade", upgrade: PEER_PROTOCOL };
const CHANNEL = { connection: "upgrade", upgrade: CHANNEL_PROTOCOL };

async function start(sandbox: Sandbox, options: Partial<StartNodeOptions> = {}) {
  const fetch = ({ url }: Request) => (url.includes("/own") ? new Response("own") : undefined);
  const node = await startNode({
    id: "A",
    port: 0,
    dataDir: join(sandbox.directory, "A"),
    fetch,
    ...options,
  });
  await node.execute("SET x=5");
  return node;
}

/** Sends a request such as `GET /status`, with the path as it is written, and resolves with the response's status. */
async function statusOf(
  port: number,
  line: string,
  headers = {},
  more: RequestOptions = {},
): Promise<number> {
  const [method, path] = line.split(" ");
  const sent = request({ host: "127.0.0.1", port, method, path, headers, agent: false, ...more }).end();
  const [reply] = (await Promise.race([once(sent, "response"), once(sent, "upgrade")])) as [IncomingMessage];
  if (reply.statusCode === 101) reply.socket.destroy();
  else await once(reply.resume(), "end");
  return reply.statusCode!;
}

describe("a request that shows an HTTP proxy", { tags: "long" }, () => {
  test("is refused by a protected node on every path into it", async ({ sandbox }) => {
    await using node = await start(sandbox, { clientPort: 0 });
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const names = [
      "Forwarded",
      "Via",
      "X-Real-IP",
      "X-Forwarded-For",
      "X-Forwarded-Host",
      "X-Forwarded-Proto",
    ];
    for (const port of [node.port, node.clientPort!]) {
      for (const name of names) {
        // A new connection begins on the fast path, and the second request finds it there.
        agent.destroy();
        expect(await statusOf(port, "GET /v1/kv/x", {}, { agent })).toBe(200);
        expect(await statusOf(port, "GET /v1/kv/x", { [name]: "" }, { agent }), name).toBe(403);
        expect(await statusOf(port, "GET /v1/kv/x", {}, { agent })).toBe(200);
      }
      for (const line of ["GET /v1/backup", "GET /ui", "GET /own", "POST /raft", "POST /requestVote"])
        expect(await statusOf(port, line, PROXIED), line).toBe(403);
      expect(await statusOf(port, `GET ${CHANNEL_PATH}`, { ...CHANNEL, ...PROXIED })).toBe(403);
      for (const path of ["/health", "/livez", "/metrics"])
        expect(await statusOf(port, `GET ${path}`, PROXIED, { agent }), path).toBe(200);
    }
    agent.destroy();
    expect(await statusOf(node.port, "GET /raft", STREAM)).toBe(101);
    expect(await statusOf(node.port, "GET /raft", { ...STREAM, ...PROXIED })).toBe(403);
    const refusal = await (await fetch(`${node.url}/status`, { headers: PROXIED })).json();
    expect(refusal).toMatchObject({
      code: "protected",
      detail: expect.stringMatching(/x-forwarded-for.*--token-file.*--no-auth/),
    });
  });

  test("is refused even if the proxy's header follows thousands of others", async ({ sandbox }) => {
    await using node = await start(sandbox);
    const headers = { host: "127.0.0.1", a: Array(2_500).fill(""), ...PROXIED };
    expect(await statusOf(node.port, "GET /v1/kv/x", headers)).toBe(403);
  });

  test.for([
    ["the secret", { secret: CREDENTIAL }, BEARER],
    ["a token", { token: CREDENTIAL }, BEARER],
    ["noAuth", { noAuth: true }, {}],
  ] as const)("is served with %s", async ([, options, headers], { sandbox }) => {
    await using node = await start(sandbox, options);
    for (const line of ["GET /v1/kv/x", "GET /own"])
      expect(await statusOf(node.port, line, { ...PROXIED, ...headers }), line).toBe(200);
  });

  test("is served with a peer's certificate", async ({ sandbox }) => {
    const { files, pem } = await writeSet(sandbox.directory, await createCa());
    await using node = await start(sandbox, { tls: files });
    const status = async (tls: object) =>
      (await ask(`${node.url}/status`, { ...tls, headers: PROXIED })).status;
    expect([await status({ ca: pem.ca }), await status(pem)]).toEqual([403, 200]);
  });
});

test("a node with tokens, a client port and no secret protects only its peer routes", {
  tags: "long",
}, async ({ sandbox }) => {
  await using node = await start(sandbox, { token: CREDENTIAL, clientPort: 0 });
  for (const path of ["/raft", "/raft//", "/x/../raft", "/appendEntries?a", `${node.url}/request_vote`]) {
    expect(await statusOf(node.port, `POST ${path}`), path).toBe(400);
    expect(await statusOf(node.port, `POST ${path}`, { ...PROXIED, ...BEARER }), path).toBe(403);
  }
  expect(await statusOf(node.port, "GET /raft", STREAM)).toBe(101);
  expect(await statusOf(node.port, "GET /raft", { ...STREAM, ...PROXIED })).toBe(403);
  for (const port of [node.port, node.clientPort!])
    for (const line of ["GET /v1/kv/x", "GET /v1/backup", "POST /raft/own"]) {
      expect(await statusOf(port, line, PROXIED), line).toBe(401);
      expect(await statusOf(port, line, { ...PROXIED, ...BEARER }), line).toBe(200);
    }
});

test.for([
  ["without a CA", { caFile: undefined }],
  ["that is optional", { optional: true }],
] as const)(
  "TLS %s does not replace the protection of the peer routes",
  { tags: "long" },
  async ([, changes], { sandbox }) => {
    const { files, pem } = await writeSet(sandbox.directory, await createCa());
    await using node = await start(sandbox, {
      token: CREDENTIAL,
      clientPort: 0,
      tls: { ...files, ...changes },
    });
    const { body } = await ask(`https://127.0.0.1:${node.port}/raft`, {
      ca: pem.ca,
      method: "POST",
      headers: PROXIED,
    });
    expect(JSON.parse(body)).toMatchObject({ status: 403, code: "protected" });
  },
);
