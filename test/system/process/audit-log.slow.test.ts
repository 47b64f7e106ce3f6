import { execFileSync } from "node:child_process";
import {
  closeSync,
  constants,
  existsSync,
  openSync,
  readFileSync,
  renameSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { userInfo } from "node:os";
import { join } from "node:path";
import { describe, expect } from "vitest";
import { createClient } from "../../../exports/client-node.ts";
import { blocksOf } from "../../package/tarball/blocks-of.ts";
import { findTool } from "../../support/process/find-tool.ts";
import { call } from "../../support/process/http.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { POLLING, until } from "../../support/until.ts";

const TOKEN = "4f0c7d1e9b2a48c6a35e0d7f61b8c924";
const VALUE = "swordfish";

async function audited(
  sandbox: Sandbox,
  file = "data/audit.log",
  firstRequest?: (url: string) => Promise<Response>,
) {
  const [port] = await sandbox.ports(1);
  writeFileSync(
    join(sandbox.directory, "tokens"),
    `admin ${TOKEN} all\nshop ${"b".repeat(32)} write:shop/\n`,
  );
  const flags = ["--data-dir", "data", "--token-file", "tokens", "--audit-log", file];
  const node = sandbox.raftLite("A", [
    "node",
    "--id",
    "A",
    "--host",
    "127.0.0.1",
    "--port",
    `${port}`,
    ...flags,
  ]);
  const url = `http://127.0.0.1:${port}`;
  const send = (method: string, path: string, body?: string, token = TOKEN) =>
    call(url + path, { method, headers: { authorization: `Bearer ${token}` }, ...(body && { body }) });
  if (firstRequest) await until("its port is open", async () => (await firstRequest(url)).ok);
  await until("it serves", async () => (await send("GET", "/v1/kv/x")).status === 404);
  const path = join(sandbox.directory, file);
  const lines = () =>
    readFileSync(path, "utf8")
      .split("\n")
      .slice(0, -1)
      .map((line) => JSON.parse(line));
  const dropped = async () =>
    Number(/^raft_lite_audit_lines_dropped_total (\d+)/m.exec((await call(`${url}/metrics`)).text)![1]);
  return { node, url, send, path, lines, dropped, client: createClient({ nodes: [url], token: TOKEN }) };
}

test("the audit log names the token, address, keys and result of every write, and no value", async ({
  sandbox,
}) => {
  const { node, send, path, lines, client } = await audited(sandbox);
  const expected: object[] = [];
  const applied = (...ops: object[]) => expected.push({ outcome: "applied", ops });
  const op = (name: string, key: string, ok = true) => ({ op: name, key, ok });

  await send("PUT", "/v1/kv/shop/a", VALUE, "b".repeat(32));
  expected.push({ token: "shop", ops: [op("put", "shop/a")] });
  await send("PUT", "/v1/kv/shop/a?cas=0", VALUE);
  applied(op("put", "shop/a", false));
  await send("DELETE", "/v1/kv/shop/a?cas=1");
  applied(op("delete", "shop/a", false));
  await send("POST", "/command", JSON.stringify({ cmd: `SET x=${VALUE}` }));
  applied(op("put", "x"));
  await send("POST", "/command", JSON.stringify({ cmd: `CAS x other ${VALUE}` }));
  applied(op("put", "x", false));
  await client.batch([{ put: "b", value: VALUE }, { delete: "absent" }]);
  applied(op("put", "b"), op("delete", "absent"));
  await client.txn([
    { verb: "get", key: "b" },
    { verb: "delete-tree", key: "shop/" },
  ]);
  applied(op("delete-prefix", "shop/"));
  await send("DELETE", "/v1/kv/app/?recurse");
  applied(op("delete-prefix", "app/"));

  const lock = await client.lock("job", { holder: VALUE });
  const { session } = lock;
  applied({ op: "create-session", session });
  applied(op("lock", ".raft-lite/locks/job"), op("lock", "job"));
  await send("PUT", `/v1/session/renew/${session}`);
  await send("GET", "/v1/kv/x");
  await send("PUT", "/v1/kv/x", VALUE, "wrong");
  await lock.release();
  applied(op("delete", ".raft-lite/locks/job"), op("delete", "job"));
  applied({ op: "destroy-session", session });
  await send("PUT", `/v1/kv/x?release=${session}`);
  applied(op("unlock", "x", false));
  await send("GET", "/v1/backup");
  applied({ op: "backup" });
  await send("GET", "/v1/backup?stale");
  applied({ op: "backup" });
  const steps = ["set", "cas", "delete-cas"].map((Verb) => ({
    KV: { Verb, Key: "c", Value: btoa(VALUE), ...(Verb !== "set" && { Index: 1 }) },
  }));
  await send("PUT", "/v1/txn", JSON.stringify(steps));
  applied(op("put", "c", false), op("put", "c", false), op("delete", "c", false));
  await send("DELETE", "/v1/members/B");
  expected.push({ outcome: "none", code: "unknown-member", ops: [{ op: "remove-member", member: "B" }] });

  node.signal("SIGTERM");
  await node.ended();
  expect(lines()).toMatchObject(expected);
  expect(lines()[1]).toEqual({
    time: expect.stringMatching(/^\d{4}-.*\.\d{3}Z$/),
    node: "A",
    token: "admin",
    from: "127.0.0.1",
    outcome: "applied",
    index: lines()[0].index + 1,
    ops: [op("put", "shop/a", false)],
  });
  const fields = lines().flatMap(({ ops }) => ops.flatMap(Object.keys));
  expect(new Set(fields)).toEqual(new Set(["op", "key", "ok", "session", "member"]));
  expect(new Set(lines().map(({ from }) => from))).toEqual(new Set(["127.0.0.1"]));
  expect(readFileSync(path, "utf8")).not.toMatch(new RegExp(`${VALUE}|${btoa(VALUE)}|${TOKEN}|/v1/`));
});

test("`--audit-log -` writes to stdout", async ({ sandbox }) => {
  const { node, client } = await audited(sandbox, "-");
  await client.put("x", VALUE);
  expect(JSON.parse(await node.line(/^\{"time"/)).ops).toEqual([{ op: "put", key: "x", ok: true }]);
});

test("a node does not start if it cannot open its audit log", async ({ sandbox }) => {
  const node = sandbox.raftLite("A", [
    "node",
    "--id",
    "A",
    "--host",
    "127.0.0.1",
    "--port",
    "0",
    "--audit-log",
    "missing/audit.log",
  ]);
  expect((await node.ended()).code).toBe(1);
  expect(node.lines).toEqual([expect.stringMatching(/--audit-log.*ENOENT/)]);
});

describe.runIf(process.platform === "linux")("on Linux", () => {
  test("the file is private, and is reopened at SIGHUP", async ({ sandbox }) => {
    const { node, path, lines, client } = await audited(sandbox);
    await client.put("before", VALUE);
    await expect.poll(lines, POLLING).toHaveLength(1);
    renameSync(path, `${path}.1`);
    node.signal("SIGHUP");
    await until("the new file", () => existsSync(path));
    await client.put("after", VALUE);
    await expect.poll(lines, POLLING).toMatchObject([{ ops: [{ key: "after" }] }]);
    expect([path, `${path}.1`].map((file) => statSync(file).mode & 0o777)).toEqual([0o600, 0o600]);
  });

  test("a full disk drops lines, which are counted and reported once", async ({ sandbox }) => {
    const { node, client, dropped } = await audited(sandbox, "/dev/full");
    for (const count of [1, 2]) {
      await client.put("x", VALUE);
      await expect.poll(dropped, POLLING).toBe(count);
    }
    expect(node.count(/dropping audit log lines: ENOSPC/)).toBe(1);
  });

  test("a reader that stalls holds up neither writes nor the node's exit", { tags: "extended" }, async ({
    sandbox,
  }) => {
    const pipe = join(sandbox.directory, "pipe");
    execFileSync("mkfifo", [pipe]);
    const reader = openSync(pipe, constants.O_RDONLY | constants.O_NONBLOCK);
    sandbox.atEnd(() => closeSync(reader));
    const { node, client, dropped } = await audited(sandbox, "pipe");
    const operations = Array.from({ length: 1_000 }, (_, at) => ({
      delete: `${at}`.padEnd(500, "k"),
    }));
    await until("a dropped line", async () => (await client.batch(operations)) && (await dropped()) > 0);
    node.signal("SIGTERM");
    expect(await node.ended()).toEqual({ code: 0, signal: null });
  });
});

test("a replayed idempotency key is not logged as a second change, even after a restart", async ({
  sandbox,
}) => {
  const first = await audited(sandbox);
  let request: Request | undefined;
  const replay = (url: string) => fetch(new Request(request!.url.replace(first.url, url), request!.clone()));
  const twice = async (sent: Request) => {
    if (sent.method === "GET") return fetch(sent);
    request = sent;
    return (await Promise.all([replay(first.url), replay(first.url)]))[0];
  };
  await createClient({ nodes: [first.url], token: TOKEN, fetch: twice, timeoutMs: 50_000 }).put("k", VALUE);
  await first.client.put("k", "later");
  await replay(first.url);
  await until("the lines are written", () => first.lines().length === 4);
  await first.node.kill();
  const { lines } = await audited(sandbox, undefined, replay);
  const { index } = lines()[0];
  const [applied, replayed] = [{ outcome: "applied" }, { outcome: "none", replayed: true, index }];
  await expect.poll(lines, POLLING).toMatchObject([applied, replayed, applied, replayed, replayed]);
});

const MANUAL = "docs/operating/security.md";
const LOGROTATE = findTool("logrotate");

test.skipIf(findTool("jq") === null)(
  "the manual's search continues after a torn line, and skips a value that looks like a record",
  ({ sandbox }) => {
    const line = blocksOf(MANUAL, "json").find((block) => block.includes("delete-prefix"))!;
    const torn = line.slice(0, 60);
    writeFileSync(join(sandbox.directory, "A.log"), `${line}${torn}\n${line}${torn}`);
    writeFileSync(join(sandbox.directory, "B.log"), line + line.replace("app/", "other/"));
    writeFileSync(
      join(sandbox.directory, "C.log"),
      `[Node C] Apply → SET x=${line}{"time":"","event":"stopped"}\n`,
    );
    const search = blocksOf(MANUAL, "sh").find((block) => block.includes("--arg k"))!;
    expect(execFileSync("sh", ["-c", search], { cwd: sandbox.directory, encoding: "utf8" })).toBe(
      line.repeat(3),
    );
  },
);

test.skipIf(LOGROTATE === null)("the manual's logrotate stanza loses no line", async ({ sandbox }) => {
  const { node, client, path } = await audited(sandbox);
  const { uid, gid } = userInfo();
  const stanza = blocksOf(MANUAL, "logrotate")[0]!
    .replace("/var/lib/raft-lite", sandbox.directory)
    .replace("su raft-lite raft-lite", `su ${uid} ${gid}`)
    .replace("systemctl reload raft-lite", `kill -HUP ${readFileSync(join(path, "../raft.pid"), "utf8")}`);
  writeFileSync(join(sandbox.directory, "stanza"), stanza, { mode: 0o644 });
  const run = (line: string) =>
    execFileSync("sh", ["-c", line], { cwd: sandbox.directory, encoding: "utf8" });
  for (const key of "abc") {
    await client.put(key, VALUE);
    run(`${LOGROTATE} --force --state state stanza`);
    await until("the node has reopened the file", () => existsSync(path));
  }
  node.signal("SIGTERM");
  await node.ended();
  expect(existsSync(`${path}.3.gz`)).toBe(true);
  expect(
    run("gzip -dcf data/audit.log*")
      .match(/(?<="key":")./g)!
      .sort(),
  ).toEqual([..."abc"]);
});
