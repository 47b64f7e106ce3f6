import { once } from "node:events";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { posix } from "node:path";
import { expect } from "vitest";
import { createClient } from "../../../ec2-node/client/client.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import { runRaftLite } from "../../support/process/command-line.ts";
import { call } from "../../support/process/http.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";

type Rewrite = (path: string) => string;

const LONG = { tags: "long" };
const REFUSED = { code: "bad-path", status: 400, message: expect.stringContaining("proxy_pass") };

/** Decodes the path, changes it, and encodes it again, as nginx does. */
const decoded =
  (change: Rewrite): Rewrite =>
  (path) =>
    change(decodeURIComponent(path)).split("/").map(encodeURIComponent).join("/");
const normalizes = decoded(posix.normalize);

/** What a proxy does, a key that it changes, and the key that it makes of it. */
const PROXIES: readonly [string, string, string, Rewrite][] = [
  ["merges slashes", "/a", "a", normalizes],
  ["merges slashes in a key of the greatest size", `/${"%".repeat(511)}`, "%".repeat(511), normalizes],
  ["resolves .", "./a", "a", normalizes],
  ["resolves ..", "b/../a", "a", normalizes],
  ["resolves a final ..", "a/b/c/..", "a/b", normalizes],
  [
    "resolves encoded dots",
    "b/%2e%2e/a",
    "a",
    decoded((path) => posix.normalize(path.replaceAll("%2e", "."))),
  ],
  ["turns backslashes", "a\\b", "a/b", decoded((path) => path.replaceAll("\\", "/"))],
  ["strips a trailing slash", "a/", "a", decoded((path) => path.replace(/\/$/, ""))],
  ["strips a trailing dot", "a.", "a", decoded((path) => path.replace(/\.$/, ""))],
  ["strips a trailing space", "a ", "a", decoded((path) => path.trim())],
  ["strips path parameters", "a;b", "a", decoded((path) => path.replace(/;.*/, ""))],
  ["takes + for a space", "a+b", "a b", decoded((path) => path.replaceAll("+", " "))],
  ["normalizes Unicode", "e\u0301", "\u00e9", decoded((path) => path.normalize())],
  ["decodes %", "%61", "a", decodeURIComponent],
  ["decodes ?", "a?b", "a", decodeURIComponent],
  ["decodes ? and #", "a?b#c", "a", decodeURIComponent],
];

/** Starts a node, and a proxy in front of it. */
async function behind(sandbox: Sandbox, rewrite: Rewrite) {
  const node = await startNode({
    id: "A",
    host: "127.0.0.1",
    port: 0,
    dataDir: sandbox.folder("A"),
    log: () => undefined,
  });
  sandbox.atEnd(() => node.stop());
  const proxy = createServer((asked, answer) => {
    const { method, headers, url = "" } = asked;
    const onward = request(node.url, { method, headers, path: url.replace(/^[^?]*/, rewrite) }, (reply) =>
      reply.pipe(answer.writeHead(reply.statusCode!, reply.headers)),
    );
    asked.pipe(onward.on("error", () => answer.destroy()));
    answer.on("close", () => onward.destroy());
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  sandbox.atEnd(() => proxy.close().closeAllConnections());
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  return { url, client: createClient({ nodes: [url] }), direct: createClient({ nodes: [node.url] }) };
}

test.for(PROXIES)(
  "behind a proxy that %s, reads are refused, and writes reach their own key",
  LONG,
  async ([, key, other, rewrite], { sandbox }) => {
    const { url, client, direct } = await behind(sandbox, rewrite);
    await client.put(other, "other");
    await client.put(key, "own");
    expect((await direct.get(key))?.text()).toBe("own");
    // Without the parameter, the request is served as it arrives.
    expect((await call(`${url}/v1/kv/${encodeURIComponent(key)}`)).text).toContain(btoa("other"));

    await expect(client.get(key)).rejects.toMatchObject(REFUSED);
    await expect(client.list(key)).rejects.toMatchObject(REFUSED);
    await expect(client.keys(key, { stale: true })).rejects.toMatchObject(REFUSED);
    await expect(client.watch(key).next()).rejects.toMatchObject(REFUSED);
    await expect(client.watch({ prefix: key }).next()).rejects.toMatchObject(REFUSED);
    await expect(client.update(key, () => "updated")).rejects.toMatchObject(REFUSED);

    await client.delete(key);
    await client.deleteAll(key);
    expect(await direct.get(key)).toBeNull();
    expect((await direct.get(other))?.text()).toBe("other");
  },
);

test("a proxy that normalizes paths serves the keys that it leaves alone", LONG, async ({ sandbox }) => {
  const { client } = await behind(sandbox, normalizes);
  for (const key of ["a/b", "dir/", "a b+c&d=e", "%41?#;\\", "?sent-key=x", "ä".repeat(256)]) {
    await client.put(key, key);
    expect((await client.get(key))?.text()).toBe(key);
    expect(await client.keys(key)).toEqual([key]);
  }
});

const addsFolder: Rewrite = (path) => path.replace("/v1/kv/", "/v1/kv/public/");

test("a gateway may put a folder before every key", LONG, async ({ sandbox }) => {
  const { client, direct } = await behind(sandbox, addsFolder);
  for (const key of ["db/", "a b", "/a"]) {
    await direct.put(`public/${key}`, key);
    expect((await client.get(key))?.text()).toBe(key);
    expect(await client.list(key)).toHaveLength(1);
  }
});

test("a gateway must not merge its folder's slash with the key's", LONG, async ({ sandbox }) => {
  const { client } = await behind(sandbox, (path) => normalizes(addsFolder(path)));
  await expect(client.get("/a")).rejects.toMatchObject(REFUSED);
  await expect(client.list("/")).rejects.toMatchObject(REFUSED);
});

test("a # that a proxy has decoded stays a part of the key", LONG, async ({ sandbox }) => {
  const { client } = await behind(sandbox, decodeURIComponent);
  for (const key of ["a", "a#b", "a#bc"]) await client.put(key, key);
  expect(await client.keys("a#b")).toEqual(["a#b", "a#bc"]);
});

test("a lock whose name a proxy changes fails with the cause", LONG, async ({ sandbox }) => {
  const { client } = await behind(sandbox, normalizes);
  await expect(client.lock("/job")).rejects.toMatchObject(REFUSED);
});

test("`kv` reaches no other key and no other route", LONG, async ({ sandbox }) => {
  const { url, direct } = await behind(sandbox, normalizes);
  await direct.put("a", "other");
  const deletion = JSON.stringify([{ KV: { Verb: "delete", Key: "a" } }]);
  for (const line of ["put /a 1", `put ../txn ${deletion}`, "get /a", "list ../status/peers", "watch /a"])
    expect(await runRaftLite(sandbox, url, ["kv", ...line.split(" ")]), line).toMatchObject({
      code: 1,
      stdout: "",
      stderr: expect.stringContaining("proxy_pass"),
    });
  expect((await direct.get("a"))?.text()).toBe("other");
});
