import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { expect, onTestFinished, test, vi } from "vitest";
import { fetchBackup } from "../../../cli/backup/fetch-backup.ts";
import { createCa } from "../../../cli/certs/issue.ts";
import { requestJson } from "../../../cli/support/cluster/http-json.ts";
import { connectionPool, httpTransport } from "../../../ec2-node/client/http-transport.ts";
import { openStream } from "../../../ec2-node/peers/peer-stream.ts";
import { HttpTransport, parseTarget } from "../../../ec2-node/peers/transport.ts";
import { fetchTrusting } from "../../../ec2-node/tls/fetch-trusting.ts";
import { connect, createClient } from "../../../exports/client-node.ts";
import { createClient as createPortableClient } from "../../../shared/client/client.ts";
import { Deadline } from "../../../shared/client/deadline.ts";
import { connectionOf } from "../../../shared/client/object/connect.ts";

const STORED = JSON.stringify({ ok: true, results: [{ ok: true, ModifyIndex: 7 }] });

/** Starts a server that records the `User-Agent` headers of each request, and separately those of each upgrade. */
async function recorder() {
  const agents: (string[] | undefined)[] = [];
  const upgrades: (string[] | undefined)[] = [];
  const server = createServer((request, response) => {
    (request.headers.upgrade ? upgrades : agents).push(request.headersDistinct["user-agent"]);
    response.end(STORED);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => {
    server.close().closeAllConnections();
  });
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, agents, upgrades };
}

function dispatch(url: string, headers: Record<string, string>) {
  const deadline = new Deadline(10_000);
  onTestFinished(() => deadline.dispose());
  return httpTransport(connectionPool(undefined))(
    url,
    { method: "GET", target: "/", headers },
    deadline,
    () => {},
  );
}

test.each<[string, (url: string) => Promise<unknown>]>([
  ["a client's write", (url) => createClient({ nodes: [url] }).put("a", "1")],
  ["a client's read", (url) => dispatch(url, {})],
  ["a command's request", (url) => requestJson(url, { timeoutMs: 10_000 })],
  ["a command's client", (url) => fetchTrusting(undefined, new Request(url))],
  ["a backup", (url) => buffer(fetchBackup(url, "token"))],
  [
    "a peer's RPC",
    (url) => {
      const transport = new HttpTransport();
      return transport.post(url, "{}", 10_000).finally(() => transport.close());
    },
  ],
])("%s has a User-Agent", async (_, send) => {
  const { url, agents } = await recorder();
  await send(url);
  expect(agents).toEqual([["raft-lite"]]);
});

test("a client's upgrade has a User-Agent", async () => {
  const { url, upgrades } = await recorder();
  await createClient({ nodes: [url] }).put("a", "1");
  expect(upgrades).toEqual([["raft-lite"]]);
});

test("a peer's upgrade has a User-Agent", async () => {
  const { url, upgrades } = await recorder();
  await openStream(parseTarget(url), {}, 10_000, new AbortController().signal);
  expect(upgrades).toEqual([["raft-lite"]]);
});

test.each([false, true])("a watch's WebSocket has a User-Agent; with a CA: %s", async (hasCa) => {
  const { url, upgrades } = await recorder();
  const ca = hasCa ? (await createCa()).cert : undefined;
  const socket = connectionOf(connect({ nodes: [url], ca })).openSocket!(url.replace("http", "ws"), []);
  await once(socket as unknown as EventTarget, "error");
  expect(upgrades).toEqual([[expect.stringMatching(/\w/)]]);
});

test("a caller's own User-Agent is the only one", async () => {
  const { url, agents } = await recorder();
  await dispatch(url, { "user-agent": "mine" });
  await fetchTrusting(undefined, new Request(url, { headers: { "User-Agent": "mine" } }));
  expect(agents).toEqual([["mine"], ["mine"]]);
});

test("the portable client leaves the User-Agent to fetch, because setting it can cost a browser a preflight", async () => {
  const { url, agents } = await recorder();
  const send = vi.fn((request: Request) => fetch(request));
  await createPortableClient({ nodes: [url], fetch: send }).put("a", "1");
  expect(send.mock.calls[0]![0].headers.has("user-agent")).toBe(false);
  expect(agents).toEqual([[expect.stringMatching(/\w/)]]);
});
