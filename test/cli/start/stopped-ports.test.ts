import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { get } from "node:http";
import { expect, onTestFinished, test, vi } from "vitest";
import { readStartOptions } from "../../../cli/start/start-options.ts";
import { holdPorts } from "../../../cli/start/stopped-ports.ts";

const SECRET = "the-secret-of-this-test-cluster";
const BEARER = { authorization: `Bearer ${SECRET}` };
const PROXIED = { via: "1.1 proxy" };
const pageAt = (host: string) => ({ host, "sec-fetch-site": "same-origin" });

/** Holds a stopped node's port on loopback. Returns a function that resolves with the status of a chaos route. */
async function hold(noAuth: boolean) {
  vi.stubEnv("RAFT_SECRET", SECRET);
  const options = readStartOptions({ host: "127.0.0.1", port: "1", nodes: "1", dataDir: "data", noAuth });
  const stopped = options.nodes.map((node) => ({ ...node, port: 0 }));
  const [server] = await holdPorts(options, stopped, async () => ({ stopped: true, cut: false }));
  onTestFinished(() => server!.close(0));
  return async (headers: Record<string, string>) => {
    const sent = get(`${server!.url}/A/chaos`, { headers, agent: false });
    const [reply] = (await once(sent, "response")) as [IncomingMessage];
    return reply.resume().statusCode;
  };
}

test("a stopped node's port serves a proxy only with the secret, unless it is opened", async () => {
  const status = await hold(false);
  expect([await status(PROXIED), await status({ ...PROXIED, ...BEARER })]).toEqual([403, 200]);
  expect(await (await hold(true))(PROXIED)).toBe(200);
});

test("a stopped node's port on loopback accepts another host name only with the secret", async () => {
  const status = await hold(true);
  for (const host of ["raft.internal", "raft.example"]) {
    expect(await status(pageAt(host)), host).toBe(403);
    expect(await status({ ...pageAt(host), authorization: "Bearer wrong" }), host).toBe(403);
    expect(await status({ ...pageAt(host), ...BEARER }), host).toBe(200);
  }
});
