import { randomBytes } from "node:crypto";
import { afterAll, beforeAll, expect, test } from "vitest";
import { startNode } from "../../../ec2-node/start-node.ts";
import { Client } from "../../../shared/client/client.ts";
import { runRaftLite } from "../../support/process/command-line.ts";
import { Sandbox } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

/** Keys that expire, in `raft-lite kv`. The tests share one node, and each has a prefix of its own. */
const sandbox = new Sandbox();
let url: string;
let client: Client;

beforeAll(async () => {
  const node = await startNode({ id: "A", host: "127.0.0.1", port: 0, dataDir: sandbox.folder("A") });
  sandbox.atEnd(() => node[Symbol.asyncDispose]());
  url = node.url;
  client = new Client({ nodes: [url] });
});
afterAll(() => sandbox.dispose());

const HOUR_MS = 3_600_000;
const SILENT = { code: 0, stdout: "", stderr: "" };
const kv = (line: string, input?: string | Uint8Array) =>
  runRaftLite(sandbox, url, ["kv", ...line.split(" ")], input);
const momentOf = async (key: string) => (await client.get(key))?.expiresAt?.getTime();

test("`kv put --expire-in` takes --cas and --flags, and the rows show the moment until a plain put", async () => {
  const before = Date.now();
  expect(await kv("put one/a v --expire-in 1h --cas 0 --flags 18446744073709551615")).toMatchObject(SILENT);
  const moment = await momentOf("one/a");
  expect(moment).toBeGreaterThanOrEqual(before + HOUR_MS);
  expect(moment).toBeLessThanOrEqual(Date.now() + HOUR_MS);
  expect((await kv("put one/a w --ttl 2h --cas 0")).code).toBe(3);

  const rows = (await (await fetch(`${url}/v1/kv/one/a`)).text()).trim();
  expect(rows).toMatch(new RegExp(`"Flags":18446744073709551615,.*"ExpiresAt":${moment}`));
  expect((await kv("get one/a --json")).stdout).toBe(`${rows.slice(1, -1)}\n`);
  expect((await kv("list one/ --values --json")).stdout).toBe(`${rows}\n`);
  expect(await kv("put one/a v")).toMatchObject(SILENT);
  expect((await kv("get one/a --json")).stdout).not.toContain("ExpiresAt");
});

test("`kv watch --json` shows the moment of a put, and then the key's expiry as a deletion", async () => {
  const watch = sandbox.raftLite("watch", ["kv", "watch", "--prefix", "seen/", "--json", "--url", url]);
  await until("the watch has begun", async () => {
    await client.put("seen/start", "v", { expireInMs: HOUR_MS });
    return watch.stdout !== "";
  });
  await watch.line(new RegExp(`"ExpiresAt":${await momentOf("seen/start")}`));
  expect(await kv("put seen/start v --ttl 1s")).toMatchObject(SILENT);
  await watch.line('{"Event":"delete","Key":"seen/start"}');
});

test("`kv put` refuses a wrong duration, and an expiring value above 750,000 bytes", async () => {
  const refused = (code: number, cause: string) => ({ code, stderr: expect.stringContaining(cause) });
  expect(await kv("put size v --ttl 300")).toMatchObject(refused(2, '--ttl: "300" has no unit'));
  expect(await kv("put size v --ttl 5m --expire-in 5m")).toMatchObject(refused(2, "cannot be used with"));
  expect(await kv("put size --file - --ttl 1h", Buffer.alloc(750_001))).toMatchObject(
    refused(1, "exceeds 750000 bytes, the limit for an expiring key"),
  );
  expect(await client.get("size")).toBeNull();
  const largest = randomBytes(750_000);
  expect(await kv("put size --file - --ttl 1h", largest)).toMatchObject(SILENT);
  const [{ stdout: file }, moment] = [await kv("export size"), await momentOf("size")];
  await client.delete("size");
  expect((await kv("import -", file)).stderr).toBe("1 key imported\n");
  expect([largest.equals((await client.get("size"))!.value), await momentOf("size")]).toEqual([true, moment]);
});

test("`kv import` keeps each exported moment, and writes only the keys whose expiry differs", async () => {
  for (const key of ["gone", "later", "lost", "same"])
    await client.put(`move/${key}`, "v", { expireInMs: HOUR_MS });
  await client.put("move/plain", "v");
  const { stdout: file } = await kv("export move/");
  expect(JSON.parse(file)[0]).toMatchObject({ key: "move/gone", expiresAt: await momentOf("move/gone") });
  await client.delete("move/gone");
  await client.put("move/lost", "v");
  await client.put("move/later", "v", { expireInMs: 2 * HOUR_MS });
  const { modifyIndex } = await client.put("move/plain", "v", { expireInMs: HOUR_MS });

  expect(await kv("import -", file)).toMatchObject({ code: 0, stderr: "5 keys imported\n" });
  expect((await kv("export move/")).stdout).toBe(file);
  const unchanged = (await client.list("move/")).filter((entry) => entry.modifyIndex <= modifyIndex);
  expect(unchanged.map(({ key }) => key)).toEqual(["move/same"]);
});

test("`kv import` skips entries that are past, and imports nothing from a file with a wrong moment", async () => {
  await client.put("past/kept", "stored");
  const row = (key: string, expiresAt?: number) => ({ key: `past/${key}`, value: btoa("v"), expiresAt });
  const past = Date.now() - 1000;
  const rows = [row("kept", past), row("twice"), row("twice", past), row("new")];
  expect((await kv("import -", JSON.stringify([...rows, row("seconds", 1_900_000_000)]))).code).toBe(1);
  expect(await client.keys("past/")).toEqual(["past/kept"]);
  const { code, stderr } = await kv("import -", JSON.stringify(rows));
  expect([code, stderr]).toEqual([0, "1 key imported; 3 keys skipped (expired)\n"]);
  expect((await kv("list past/ --values")).stdout).toBe("past/kept\tstored\npast/new\tv\n");
});
