import { execFile } from "node:child_process";
import { connect } from "node:tls";
import { promisify } from "node:util";
import { expect } from "vitest";
import { createCa } from "../../../cli/certs/issue.ts";
import { createClient } from "../../../ec2-node/client/client.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import { Reader } from "../../ec2-node/http/watch/support.ts";
import { ask, writeSet } from "../../ec2-node/tls/support.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { POLLING } from "../../support/until.ts";

test("a node streams a key's large values, locks and expiry over TLS, until it stops", {
  tags: "long",
}, async ({ sandbox }) => {
  const authority = await createCa();
  const ca = authority.cert;
  const { files } = await writeSet(sandbox.directory, authority);
  const node = await startNode({
    id: "A",
    port: 0,
    dataDir: sandbox.folder("A"),
    tls: files,
    log: () => undefined,
  });
  sandbox.atEnd(() => node.stop());
  const client = createClient({ nodes: [node.url], ca });
  await client.put("other", "v");
  // The second request has a header that only node:http accepts.
  const readers = ["", "te: trailers\r\n"].map((header) =>
    new Reader(connect({ host: "127.0.0.1", port: node.port, ca })).get("x?stream", header),
  );
  let watched: string | undefined;
  const watch = client.watch("x");
  sandbox.atEnd(() => watch.return());
  void (async () => {
    for await (const { entry } of watch) watched = entry?.text();
  })();
  const shows = async (row: object | null) => {
    for (const reader of readers)
      await expect.poll(() => reader.lines.at(-1), POLLING).toMatchObject({ KV: row });
  };
  const put = async (path: string) => (await ask(`${node.url}/v1/${path}`, { ca, method: "PUT" })).body;

  await shows(null);
  const large = "v".repeat(500_000);
  await client.put("x", large);
  await shows({ Value: btoa(large) });
  await expect.poll(() => watched === large, POLLING).toBe(true);
  expect((await ask(`${node.url}/metrics`, { ca })).body).toMatch(/^\w+_waiting_for_change(\{.*\})? 3$/m);

  const { ID } = JSON.parse(await put("session/create")) as { ID: string };
  await put(`kv/x?acquire=${ID}`);
  await shows({ Session: ID });
  await put(`session/destroy/${ID}`);
  for (const reader of readers)
    await expect.poll(() => reader.lines.at(-1)?.KV?.Session, POLLING).toBeUndefined();
  await client.put("x", "brief", { expireInMs: 1_000 });
  await shows(null);
  for (const { lines } of readers) expect(lines.at(-2)?.KV?.ExpiresAt).toBeGreaterThan(0);

  await node.stop();
  for (const reader of readers) await reader.completes();
});

test("a lock's holder and its waiter use blocking reads, and a watch's stream keeps 64 bits of flags", async ({
  sandbox,
}) => {
  const node = await startNode({ id: "A", port: 0, dataDir: sandbox.folder("A"), log: () => undefined });
  sandbox.atEnd(() => node.stop());
  const proxy = await sandbox.proxy(node.port);
  let sent = "";
  proxy.watch((text) => {
    sent += text;
  });
  const client = createClient({ nodes: [proxy.url] });
  const held = await client.lock("job");
  const waiter = client.lock("job");
  await expect.poll(() => sent, POLLING).toContain("GET /v1/kv/job?index=");
  await held.release();
  await (await waiter).release();
  expect(sent).not.toContain("stream");

  const flags = 2n ** 64n - 1n;
  await client.put("x", "v", { flags });
  expect((await client.watch("x").next()).value?.entry?.exactFlags).toBe(flags);
  expect(sent).toContain("GET /v1/kv/x?stream");
});

test("a process exits although it has abandoned a watch", async ({ sandbox }) => {
  const node = await startNode({ id: "A", port: 0, dataDir: sandbox.folder("A"), log: () => undefined });
  sandbox.atEnd(() => node.stop());
  const program = `
    import { createClient } from "${new URL("../../../ec2-node/client/client.ts", import.meta.url)}";
    const { value } = await createClient({ nodes: ["${node.url}"] }).watch("x", { waitMs: 600_000 }).next();
    console.log(JSON.stringify(value.entry));`;
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], {
    timeout: 50_000,
  });
  expect(stdout).toBe("null\n");
});
