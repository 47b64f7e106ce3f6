import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { listen } from "../../../ec2-node/http/server.ts";
import { createClient } from "../../../exports/client.ts";
import { runRaftLite } from "../../support/process/command-line.ts";
import { Sandbox } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

/**
 * The CLI gets only the address of a gateway to the follower. The member addresses in the gateway's responses point to an
 * unrelated server.
 */
const TOKEN = "0123456789abcdef".repeat(2);
/** Enough locks to fill more than one page of the leader's lock list. */
const LOCKS = 60;
const sandbox = new Sandbox();
const tokenFile = join(sandbox.directory, "token");
const leaked: string[] = [];
let gateway: string;
let leader: { id: string; url: string };

async function serve(handler: Parameters<typeof listen>[0]["handler"]): Promise<string> {
  const server = await listen({ host: "127.0.0.1", port: 0, handler });
  sandbox.atEnd(() => server.close(0));
  return server.url;
}

beforeAll(async () => {
  writeFileSync(tokenFile, TOKEN, { mode: 0o600 });
  const ports = await sandbox.ports(2);
  const nodes = ["A", "B"].map((id, at) => {
    const words = ["--peers", `http://127.0.0.1:${ports[1 - at]}`, "--token-file", tokenFile];
    return sandbox.node({
      id,
      port: ports[at]!,
      words,
      env: { RAFT_CHAOS: "1", RAFT_SECRET: "of-the-nodes" },
    });
  });
  for (const node of nodes) node.start();
  const client = createClient({ nodes: nodes.map(({ url }) => url), token: TOKEN });
  const id = await until("a leader", async () => (await client.status()).leader);
  leader = nodes.find((node) => node.id === id)!;
  const follower = nodes.find((node) => node !== leader)!;
  for (let at = 0; at < LOCKS; at++) {
    const init = { method: "PUT", headers: { authorization: `Bearer ${TOKEN}` }, body: '{"TTL":"600s"}' };
    const { ID } = (await (await fetch(`${leader.url}/v1/session/create`, init)).json()) as { ID: string };
    await client.txn([{ verb: "lock", key: `job/${at}`, value: "", session: ID }]);
  }
  const other = await serve(async ({ url, headers }) => {
    if (headers.get("authorization") !== null) leaked.push(url);
    return Response.json({}, { status: 401 });
  });
  gateway = await serve(async ({ url, method, headers }) => {
    const { pathname, search } = new URL(url);
    if (pathname.startsWith("/moved"))
      return new Response(null, { status: 307, headers: { location: other } });
    const authorization = headers.get("authorization") ?? "";
    const reply = await fetch(follower.url + pathname + search, { method, headers: { authorization } });
    const text = (await reply.text()).replaceAll(leader.url, other).replaceAll(follower.url, other);
    return Response.json(JSON.parse(text), { status: reply.status });
  });
});
afterEach(() => expect(leaked.splice(0)).toEqual([]));
afterAll(() => sandbox.dispose());

const run = (address: string, ...words: string[]) =>
  runRaftLite(sandbox, address, [...words, "--token-file", tokenFile]);

test("`raft-lite status` queries the leader through the address that the user gave, never directly", async () => {
  expect((await run(gateway, "status")).stdout).toContain(`2 of 2 nodes follow ${leader.id}`);
});

test("`raft-lite locks` gets each lock's expiry time from the leader through the address that the user gave", async () => {
  expect((await run(gateway, "locks")).stdout.match(/ in \d+ s$/gm)).toHaveLength(LOCKS);
});

test.each(["status", "members", "backup file", "kv get key --timeout 1s", "chaos cut A"])(
  "`raft-lite %s` does not follow redirects",
  async (line) => {
    expect((await run(`${gateway}/moved`, ...line.split(" "))).code).toBe(1);
  },
);

test("`chaos` contacts a member only if its address is given in --url", async () => {
  const refusal = { code: 1, stderr: expect.stringContaining("add this address to --url") };
  expect(await run(gateway, "chaos", "cut", leader.id)).toMatchObject(refusal);
  const both = `${gateway},${leader.url}`;
  expect((await run(both, "chaos", "cut", leader.id)).stdout).toContain(`${leader.id} is cut off`);
  expect(await run(gateway, "chaos", "reconnect")).toMatchObject(refusal);
  expect((await run(both, "chaos", "reconnect")).stdout).toBe(`${leader.id} was reconnected\n`);
});
