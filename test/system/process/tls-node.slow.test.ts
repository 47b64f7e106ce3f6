import { writeFileSync } from "node:fs";
import { Agent } from "node:https";
import { connect } from "node:tls";
import { expect, vi } from "vitest";
import { createCa, issueCertificate } from "../../../cli/certs/issue.ts";
import { readProcessSettings } from "../../../cli/node/process-settings.ts";
import { DiskFullSupervisor } from "../../../ec2-node/disk-full-supervisor.ts";
import { PEER_PROTOCOL } from "../../../ec2-node/peers/peer-frames.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import type { StartNodeOptions } from "../../../ec2-node/start-node-options.ts";
import { readStartNodeOptions } from "../../../ec2-node/start-node-options.ts";
import { fetchTrusting } from "../../../ec2-node/tls/fetch-trusting.ts";
import { NodeTls } from "../../../ec2-node/tls/node-tls.ts";
import { TlsTransport } from "../../../ec2-node/tls/tls-transport.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import type { MemberStatus } from "../../../shared/replica/messages.ts";
import { ask, writeSet } from "../../ec2-node/tls/support.ts";
import type { Sandbox } from "../../support/process/sandbox.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

const [own, foreign] = await Promise.all([createCa(), createCa()]);
const client = { ca: own.cert };
const SQLITE_FULL = 13;
const UPGRADE = { headers: { connection: "upgrade", upgrade: PEER_PROTOCOL } };
const NODES_ROUTES =
  "raft requestVote request_vote appendEntries append_entries timeoutNow timeout_now installSnapshot install_snapshot".split(
    " ",
  );

async function start(sandbox: Sandbox, id: string, options: Partial<StartNodeOptions>) {
  const lines: string[] = [];
  const node = await startNode({
    id,
    port: 0,
    dataDir: sandbox.folder(id),
    log: (line) => lines.push(line),
    ...options,
  });
  sandbox.atEnd(() => node.stop());
  sandbox.witness(() => lines.join("\n"));
  return Object.assign(node, {
    says: (words: string) => until(words, () => lines.some((line) => line.includes(words))),
  });
}

test("both ports serve clients without a certificate, and refuse plain HTTP", async ({ sandbox }) => {
  const node = await start(sandbox, "A", {
    tls: (await writeSet(sandbox.directory, own, 3)).files,
    clientPort: 0,
  });
  for (const port of [node.port, node.clientPort]) {
    const url = `https://127.0.0.1:${port}`;
    const kept = { ...client, agent: new Agent({ keepAlive: true }) };
    // The long value makes the HTTP fast path pass the request to node:http with its body unread.
    for (const value of ["short", Array.from({ length: 100_000 }, (_, at) => at).join()]) {
      expect((await ask(`${url}/v1/kv/x`, { ...kept, method: "PUT" }, value)).status).toBe(200);
      expect((await ask(`${url}/v1/kv/x?raw`, kept)).body === value).toBe(true);
    }
    const plain = await fetch(`http://127.0.0.1:${port}/v1/kv/x`, { method: "PUT", body: "plain" });
    expect(await plain.json()).toMatchObject({ status: 400, code: "tls-required" });
    expect((await ask(url, { ...client, headers: { accept: "text/html" } })).body).toContain(
      "<!doctype html>",
    );
  }
  await node.says("Refused plain HTTP from 127.0.0.1");
  await node.says("expires on");
  expect(await ask(`${node.url}/health`, client)).toMatchObject({
    status: 200,
    body: expect.stringContaining("certificateExpires"),
  });
  expect((await ask(`${node.url}/metrics`, client)).body).toMatch(
    /certificate_expiry_timestamp_seconds\S* \d/,
  );
});

test("over TLS, a blocking read returns the new value even with a request pipelined behind it, and ends on disconnect", {
  tags: "extended",
}, async ({ sandbox }) => {
  const node = await start(sandbox, "A", { tls: (await writeSet(sandbox.directory, own)).files });
  await node.execute("SET x=0");
  const waiting = (count: number) =>
    until(`${count} blocking reads`, async () => {
      const { body } = await ask(`${node.url}/metrics`, client);
      return Number(/^raft_lite_waiting_for_change\S* (\d+)$/m.exec(body)?.[1]) === count;
    });
  const socket = connect({ ...client, host: "127.0.0.1", port: node.port });
  let received = "";
  socket.on("data", (bytes) => (received += bytes));
  const get = (target: string) => socket.write(`GET /v1/kv/${target} HTTP/1.1\r\nhost: localhost\r\n\r\n`);
  const watch = async () => {
    const [{ ModifyIndex }] = JSON.parse((await ask(`${node.url}/v1/kv/x`, client)).body);
    get(`x?raw&index=${ModifyIndex}`);
    await waiting(1);
  };
  await watch();
  await node.execute("SET x=first");
  await until("the first change", () => received.endsWith("first"));
  await watch();
  get("absent");
  await node.execute("SET x=second");
  await until("both answers", () => /second.*key-not-found/s.test(received));
  socket.destroy();

  const { body } = await ask(`${node.url}/v1/kv/x`, client);
  const leaving = connect({ ...client, host: "127.0.0.1", port: node.port });
  leaving.write(`GET /v1/kv/x?index=${JSON.parse(body)[0].ModifyIndex} HTTP/1.1\r\nhost: localhost\r\n\r\n`);
  await waiting(1);
  leaving.end();
  await waiting(0);
  leaving.destroy();
});

test("the peer routes reject callers without a trusted certificate, even in a resumed TLS session", async ({
  sandbox,
}) => {
  const { files, pem } = await writeSet(sandbox.directory, own);
  const { url } = await start(sandbox, "A", { tls: files });
  for (const shown of [
    {},
    await issueCertificate(foreign, ["127.0.0.1"], 1),
    await issueCertificate(own, ["127.0.0.1"], -0.5),
  ]) {
    for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
      const agent = new Agent({ ...client, ...shown, maxVersion });
      const replies = [];
      for (const route of NODES_ROUTES)
        replies.push(await ask(`${url}/${route}`, { agent, method: "POST" }, "{}"));
      expect(replies.map(({ status }) => status)).toEqual(NODES_ROUTES.map(() => 403));
      expect(replies.some(({ isResumed }) => isResumed)).toBe(true);
      expect((await ask(`${url}/raft`, { agent, ...UPGRADE })).status).toBe(403);
    }
  }
  expect((await ask(`${url}/raft`, { ...pem, ...UPGRADE })).status).toBe(101);
  const agent = new Agent(pem);
  await ask(`${url}/health`, { agent });
  using _afterItsEnd = vi.spyOn(Date, "now").mockReturnValue(Date.now() + 31 * 24 * 3_600_000);
  expect(await ask(`${url}/raft`, { agent, method: "POST" })).toMatchObject({ status: 403, isResumed: true });
});

test("peer streams work over TLS, and removing a trusted CA ends the connections and TLS sessions that relied on it", async ({
  sandbox,
}) => {
  const { files, pem } = await writeSet(sandbox.directory, own);
  const node = await start(sandbox, "A", { tls: files });
  const tls = new NodeTls(files, () => {});
  const transport = new TlsTransport(tls, {});
  sandbox.atEnd(() => [tls.close(), transport.close()]);
  await transport.post(node.url, "{}", 30_000);
  expect(transport.carriesBytes(node.url)).toBe(true);
  const agent = new Agent({ ...pem, ca: [own.cert, foreign.cert] });
  await ask(`${node.url}/health`, { agent });
  const { socket, status } = await ask(`${node.url}/raft`, { agent, ...UPGRADE });
  expect(status).toBe(101);
  socket.on("error", () => {}).resume();

  const next = await writeSet(sandbox.directory, foreign);
  await until("the stream ends", () => socket.destroyed && tls.identity.pem.cert === next.pem.cert);
  expect((await ask(`${node.url}/raft`, { agent, method: "POST" })).status).toBe(403);
  expect((await transport.post(node.url, "{}", 30_000)).status).toBe(400);
});

test("no RPC falls back to plaintext unless that is allowed, and never after a bad certificate", async ({
  sandbox,
}) => {
  const { files } = await writeSet(sandbox.directory, own);
  const plain = await start(sandbox, "A", {});
  const other = await writeSet(sandbox.folder("other"), foreign);
  writeFileSync(other.files.caFile, foreign.cert + own.cert);
  const stranger = await start(sandbox, "B", { tls: { ...other.files, optional: true } });
  const member = await start(sandbox, "C", { tls: { ...files, optional: true } });
  for (const [optional, address, cause] of [
    [false, plain.url, "it speaks plain HTTP"],
    [true, `https://127.0.0.1:${plain.port}`, "it speaks plain HTTP"],
    [true, `http://127.0.0.1:${stranger.port}`, "is not signed by a CA"],
    [true, `http://localhost:${member.port}`, "is not for localhost"],
  ] as const) {
    const said: unknown[] = [];
    const tls = new NodeTls({ ...files, optional }, (trace) => said.push(trace));
    const transport = new TlsTransport(tls, {});
    sandbox.atEnd(() => [tls.close(), transport.close()]);
    await expect(transport.post(address, "{}", 30_000)).rejects.toMatchObject({ failure: "broken" });
    await expect(transport.ask(address, "/health", {})).rejects.toThrow();
    expect(JSON.stringify(said)).toContain(cause);
  }
});

test("a misspelt or incomplete TLS setting prevents the node from starting", async ({ sandbox }) => {
  const { caFile, ...rest } = (await writeSet(sandbox.directory, own)).files;
  const misspelt = { ...rest, ca: caFile };
  await expect(start(sandbox, "A", { tls: misspelt })).rejects.toMatchObject({ code: "wrong-usage" });
  const flags = { id: "A", port: "0", host: "127.0.0.1", log: "text", tlsCa: caFile };
  expect(() => readProcessSettings(flags, {})).toThrow("both --tls-cert and --tls-key");
});

test("a node that is waiting for disk space reports that state to TLS clients", async ({ sandbox }) => {
  const tls = new NodeTls((await writeSet(sandbox.directory, own)).files, () => {});
  const [port, clientPort] = await sandbox.ports(2);
  const full = new RaftLiteError("storage-full", "no room", { cause: { errcode: SQLITE_FULL } });
  const node = new DiskFullSupervisor(
    { ...readStartNodeOptions({ id: "A", dataDir: sandbox.folder("A"), port, clientPort }), tls },
    {
      parts: () => {
        throw full;
      },
      onFull: () => {},
      onFatal: () => {},
    },
  );
  void node.start();
  sandbox.atEnd(() => node.stop().finally(() => tls.close()));
  for (const one of [port, clientPort]) {
    const { body } = await until("an answer", () => ask(`https://127.0.0.1:${one}/health`, client));
    expect(body).toContain("its disk is full");
  }
});

test("a cluster switches to TLS one node at a time, and accepts writes throughout", {
  tags: "extended",
}, async ({ sandbox }) => {
  const { files } = await writeSet(sandbox.directory, own);
  const ports = await sandbox.ports(4);
  // A has no peer list, so it knows the other nodes only by their http:// addresses in the log.
  const run = (at: number, more: Partial<StartNodeOptions> = {}) =>
    start(sandbox, "ABC"[at]!, {
      port: ports[at]!,
      ...(at > 0 && { join: [`127.0.0.1:${ports[0]}`] }),
      ...more,
    });
  const nodes = [await run(0), await run(1), await run(2)];
  const call = (at: number, path: string, init?: RequestInit) =>
    fetchTrusting([own.cert], new Request(nodes[at % 3]!.url + path, init));
  const members = async () => (await (await call(0, "/v1/members")).json()) as MemberStatus[];
  const write = (at: number) =>
    until("a write", async () => (await call(at, "/v1/kv/x", { method: "PUT", body: "1" })).ok);
  await until(
    "three voters",
    async () => (await members()).filter(({ role }) => role === "voter").length === 3,
  );
  for (const optional of [true, false]) {
    for (const at of [0, 1, 2]) {
      await nodes[at]!.stop();
      await write(at + 1);
      nodes[at] = await run(at, { tls: { ...files, optional } });
      await write(at);
      await until("the page's relay", async () => (await call(0, "/v1/observe?node=C")).ok);
      if (optional) await nodes[0]!.says("which has no TLS yet");
    }
  }
  expect((await members()).map(({ address }) => address).sort()).toEqual(nodes.map(({ url }) => url).sort());

  await nodes[2]!.stop();
  nodes[2] = await run(2, { tls: files, port: ports[3]! });
  await until("C is found at its new port", async () =>
    (await members()).some(({ address }) => address === nodes[2]!.url),
  );
});
