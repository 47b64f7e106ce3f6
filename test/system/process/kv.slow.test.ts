import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Client } from "../../../shared/client/client.ts";
import type { Cluster } from "../../support/process/cluster.ts";
import { runRaftLite } from "../../support/process/command-line.ts";
import { BIN, NODE, Sandbox } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

/** `raft-lite kv` and `locks`. The tests share three nodes, and each has a prefix of its own. */
const sandbox = new Sandbox();
let cluster: Cluster;
let address: string;
let client: Client;

beforeAll(async () => {
  cluster = await sandbox.cluster("ABC");
  cluster.start();
  address = (await cluster.follower()).url;
  client = new Client({ nodes: cluster.nodes.map(({ url }) => url) });
});
afterAll(() => sandbox.dispose());

const kv = (...words: string[]) => runRaftLite(sandbox, address, ["kv", ...words]);
const piped = (input: string | Uint8Array, ...words: string[]) =>
  runRaftLite(sandbox, address, ["kv", ...words], input);
const SILENT = { code: 0, stdout: "", stderr: "" };
const putAll = (...keys: string[]) => client.batch(keys.map((put) => ({ put, value: "v" })));

/** Runs a shell command in which the function `raft_lite` invokes the CLI. */
async function shell(line: string, isTerminal = false): Promise<string> {
  const script = `raft_lite() { "${NODE}" "${BIN}" "$@" --url ${address}; }; ${line}`;
  const env = { ...process.env, SHELL: "/bin/sh" };
  const running = isTerminal
    ? sandbox.run("script", "script", ["-qec", script, "/dev/null"], { env })
    : sandbox.run("sh", "sh", ["-c", script]);
  await running.ended();
  return running.stdout + running.stderr;
}

test("`kv get` prints the raw value, or the HTTP API's row with --json, and exits with 3 for a missing key", async () => {
  expect(await kv("put", "one/a b//ü?", "-5", "--flags", "18446744073709551615")).toMatchObject(SILENT);
  expect(await kv("get", "one/a b//ü?")).toMatchObject({ code: 0, stdout: "-5", stderr: "" });
  const row = await (await fetch(`${address}/v1/kv/${encodeURIComponent("one/a b//ü?")}`)).text();
  expect((await kv("get", "one/a b//ü?", "--json")).stdout).toBe(`${row.trim().slice(1, -1)}\n`);
  const stderr = 'raft-lite: key "one/none" not found\n';
  expect(await kv("get", "one/none")).toMatchObject({ code: 3, stdout: "", stderr });
});

test("`kv put` reads values from empty to the maximum size from a file or pipe, and rejects larger ones", async () => {
  const largest = randomBytes(1_048_576);
  writeFileSync(join(sandbox.directory, "largest"), largest);
  expect(await kv("put", "size/file", "--file", "largest")).toMatchObject(SILENT);
  expect((await kv("get", "size/file")).bytes.equals(largest)).toBe(true);
  expect(await piped("\ufeffa\r\n", "put", "size/pipe", "--file", "-")).toMatchObject(SILENT);
  expect(await piped("b", "put", "size/short", "-")).toMatchObject(SILENT);
  expect(await kv("put", "size/dash", "--", "-")).toMatchObject(SILENT);
  expect(await kv("put", "size/empty", "")).toMatchObject(SILENT);
  const refused = await piped(Buffer.alloc(1_048_577), "put", "size/more", "--file", "-");
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining("exceeds 1048576 bytes") });
  const small = (await client.list("size/")).filter(({ key }) => key !== "size/file");
  expect(small.map((entry) => entry.text())).toEqual(["-", "", "\ufeffa\r\n", "b"]);
});

test("`kv list` prints one key per line, and `kv delete` accepts a prefix", async () => {
  await putAll("tree/a/1", "tree/a/2", "tree/b\nc", "trees");
  expect((await kv("list", "tree/", "--separator", "/")).stdout).toBe("tree/a/\ntree/b\\nc\n");
  expect(JSON.parse((await kv("list", "tree/b", "--json")).stdout)).toEqual(["tree/b\nc"]);
  expect(await kv("delete", "--prefix", "tree/")).toMatchObject(SILENT);
  expect(await kv("list", "tree/")).toMatchObject(SILENT);
  expect(await client.keys("tree")).toEqual(["trees"]);
});

test("`kv list` takes --limit, --after and --reverse, in each format", async () => {
  const keys = Array.from({ length: 1002 }, (_, at) => `paged/${1000 + at}`);
  await putAll(...keys);
  const list = async (...words: string[]) => (await kv("list", "paged/", ...words)).stdout;
  expect(await list("--limit", "2")).toBe("paged/1000\npaged/1001\n");
  expect(await list("--reverse", "--after", "paged/1001", "--values", "--stale")).toBe("paged/1000\tv\n");
  expect(JSON.parse(await list("--reverse", "--json"))).toEqual(keys.toReversed());
  expect(await list("--after", "", "--values", "--json")).toBe(await list("--values", "--json"));
  expect(await list("--after", "q", "--json")).toBe("[]\n");
});

test("`kv list --values` prints a key and its value on one line, or with --json the HTTP API's rows", async () => {
  await client.put("values/a\tb", "one\ntwo\t\u001b", { flags: 2n ** 64n - 1n });
  await client.put("values/bytes", Uint8Array.of(255));
  await client.put("values/empty", "");
  expect((await kv("list", "values/", "--values")).stdout).toBe(
    "values/a\\tb\tone\\ntwo\\t\\u001b\nvalues/bytes\tbase64:/w==\nvalues/empty\t\n",
  );
  const rows = await (await fetch(`${address}/v1/kv/values/?recurse`)).text();
  expect((await kv("list", "values/", "--values", "--json")).stdout).toBe(`${rows.trim()}\n`);
  expect(await kv("list", "none/", "--values")).toMatchObject(SILENT);
  expect((await kv("list", "none/", "--values", "--json")).stdout).toBe("[]\n");
});

test("`kv get` and `kv list` read with --stale from a node that has lost its majority", async () => {
  await using own = new Sandbox();
  const pair = await own.cluster("AB");
  pair.start();
  const leader = await pair.leader();
  await new Client({ nodes: [leader.url] }).put("old", "v");
  await pair.others(leader)[0]!.kill();
  const read = (...words: string[]) => runRaftLite(own, leader.url, ["kv", ...words]);
  expect((await read("get", "old", "--timeout", "1s")).code).toBe(1);
  await until("the leader has stepped down", async () => (await read("list", "--stale")).stderr !== "");
  const warned = (code: number, stdout: string) => ({
    code,
    stdout,
    stderr: expect.stringMatching(/Warning: none of the responding nodes/),
  });
  expect(await read("get", "old", "--stale")).toMatchObject(warned(0, "v"));
  expect(await read("get", "none", "--stale")).toMatchObject(warned(3, ""));
  expect(await read("list", "--stale")).toMatchObject(warned(0, "old\n"));
  expect(await read("list", "--stale", "--values")).toMatchObject(warned(0, "old\tv\n"));
});

test.each([
  [["list", "--values", "--separator", "/"], 2, "cannot be used with"],
  [["list", "--limit", "1", "--separator", "/"], 2, "cannot be used with"],
  [["list", "--after", "a", "--separator", "/"], 2, "cannot be used with"],
  [["list", "--reverse", "--separator", "/"], 2, "cannot be used with"],
  [["list", "--limit", "0"], 2, "not a positive integer"],
  [["delete", "--prefix", ""], 2, "pass --all"],
  [["delete"], 2, "pass a key, --prefix or --all"],
  [["delete", "a", "--all"], 2, "pass only one"],
  [["delete", "--prefix", "a", "--cas", "1"], 2, "--cas applies to a single key"],
  [["put", "a"], 2, "pass a value or --file"],
  [["put", "a", "two", "words"], 2, "too many arguments"],
  [["put", "a", "b", "--cas", ""], 2, "is not a valid index"],
  [["put", "a", "b", "--flags", "-1"], 2, "--flags"],
  [["put", "a", "gr\ufffdn"], 2, "not valid UTF-8"],
  [["get", ""], 2, "the key is empty"],
  [["get", "a", "--url", ""], 2, "--url is empty"],
  [["put", "a", "--file", "missing"], 1, "cannot read missing: no such file"],
  [["import", "."], 1, "it is a directory"],
])("`kv %j` fails with an error that names the cause", async (words, code, cause) => {
  const ran = await kv(...words);
  expect(ran).toMatchObject({ code, stdout: "" });
  expect(ran.stderr.split("\n")[0]).toContain(cause);
});

test("`kv import` loads a whole export and shows progress, and imports nothing from a bad file", async () => {
  const rows = Array.from({ length: 2500 }, (_, at) => ({
    key: `move/ü${String(at).padStart(4, "0")}`,
    flags: at,
    value: randomBytes(at % 1000 === 7 ? 1_048_576 : at % 50).toString("base64"),
  }));
  const bad = await piped(JSON.stringify([...rows, { key: "move/last", value: "?" }]), "import", "-");
  expect(bad).toMatchObject({ code: 1, stderr: expect.stringContaining('key "move/last"') });
  expect(await client.keys("move/")).toEqual([]);
  const good = await piped(Buffer.from(`\ufeff${JSON.stringify(rows)}`, "utf16le"), "import", "-");
  expect(good).toMatchObject({ code: 0, stdout: "" });
  expect(good.stderr).toMatch(/^(\d+ of 2500 keys imported\n)+2500 keys imported\n$/);
  expect(
    (await kv("export", "move/")).stdout ===
      `${JSON.stringify(rows, null, "\t").replaceAll("ü", "\\u00fc")}\n`,
  ).toBe(true);
});

describe.skipIf(process.platform !== "linux")("standard output", () => {
  test("`kv get` handles a slow reader, a closed pipe and a full disk on stdout", async () => {
    await client.put("out", "x".repeat(500_000));
    expect((await shell("raft_lite kv get out | (sleep 3; wc -c)")).trim()).toBe("500000");
    expect(await shell("raft_lite kv get out | head -c 2")).toBe("xx");
    expect(await shell("raft_lite kv get out >/dev/full; echo $?")).toMatch(
      /^1\nraft-lite: cannot write.*ENOSPC/,
    );
  });

  test("on a terminal, `kv get` escapes control characters and appends a newline", async () => {
    await client.put("terminal", "a\u001b[2J");
    expect(await shell("raft_lite kv get terminal", true)).toBe("a\\u001b[2J\r\n");
  });
});

test("`locks` lists each lock once with the leader's expiry time, and `kv export` skips the client's internal keys", async () => {
  expect(await runRaftLite(sandbox, address, ["locks", "--json"])).toMatchObject({ code: 0, stdout: "[]\n" });
  await using lock = await client.lock("jobs/a", { holder: "worker\u001b 1", ttlMs: 60_000 });
  const { ID } = (await (await fetch(`${address}/v1/session/create`, { method: "PUT" })).json()) as {
    ID: string;
  };
  for (let at = 0; at < 300; at += 100)
    await client.txn(
      Array.from({ length: 100 }, (_, n) => ({
        verb: "lock",
        key: `more/${at + n}`,
        value: "",
        session: ID,
      })),
    );
  const lines = (await runRaftLite(sandbox, address, ["locks"])).stdout.trimEnd().split("\n");
  expect(lines).toHaveLength(302);
  expect(lines[1]).toMatch(new RegExp(String.raw`^jobs/a +worker\\u001b 1 +${lock.session} +in \d+ s$`));
  expect(lines[2]).toMatch(new RegExp(`^more/0 +- +${ID} +never$`));
  const [first] = JSON.parse((await runRaftLite(sandbox, address, ["locks", "--json"])).stdout);
  expect(first).toMatchObject({ lock: "jobs/a", holder: "worker\u001b 1", session: lock.session });
  expect(Date.parse(first.expiry)).toBeGreaterThan(Date.now());
  expect((await kv("export", ".raft-lite/")).stdout).toBe("[]\n");
});

test("`kv export` omits keys that only represent a lock, and `kv import` writes only the keys that differ", async () => {
  await using _plain = await client.lock("same/leader");
  await using overwritten = await client.lock("same/other");
  expect(await kv("put", "same/other", "an address")).toMatchObject(SILENT);
  await client.txn([{ verb: "lock", key: "same/held", value: "data", session: overwritten.session }]);
  // Together, these values exceed the read limit of one transaction.
  const large = [1, 2, 3, 4, 5].map((at) => `same/large${at}`);
  await putAll("same/a", "same/b", "same/flags", ...large);
  await client.put("same/empty", "");
  const { stdout } = await kv("export", "same/");
  const rows: { key: string }[] = JSON.parse(stdout);
  expect(rows.map(({ key }) => key)).toEqual(["same/a", "same/b", "same/empty", "same/flags", ...large]);
  for (const key of large) await client.put(key, "x".repeat(1_000_000));
  await client.delete("same/empty");
  const { modifyIndex } = await client.put("same/flags", "v", { flags: 1 });
  await piped(JSON.stringify([{ key: "same/a", value: "" }, ...rows]), "import", "-");
  const changed = (await client.list("same/")).filter((entry) => entry.modifyIndex > modifyIndex);
  expect(changed.map(({ key }) => key)).toEqual(["same/empty", "same/flags", ...large]);
  expect((await kv("export", "same/")).stdout).toBe(stdout);
});

test("`kv import` handles keys that URL normalisation would change, with small and large values", async () => {
  const rows = [".", "..", "../a", ".\ufeff%2e\0"].map((key) => ({
    key,
    flags: 1,
    value: randomBytes(key === ".." ? 1_048_576 : 3).toString("base64"),
  }));
  const { code, stderr } = await piped(JSON.stringify(rows), "import", "-");
  expect(code, stderr).toBe(0);
  const exported: typeof rows = JSON.parse((await kv("export")).stdout);
  for (const { key, value } of rows)
    expect(exported.find((row) => row.key === key)?.value === value, key).toBe(true);
});

test("the aliases set, ls, rm and del work, and a Unicode dash in a key or value is preserved", async () => {
  expect(await kv("set", "–word", "—value")).toMatchObject(SILENT);
  expect((await client.get("–word"))?.text()).toBe("—value");
  expect((await kv("ls", "–w", "–json")).stdout).toBe('["–word"]\n');
  expect(await kv("rm", "--prefix", "–word")).toMatchObject(SILENT);
  expect((await kv("del", "–word")).code).toBe(3);
  expect(
    JSON.parse((await runRaftLite(sandbox, address, ["members", "list", "--json"])).stdout),
  ).toHaveLength(3);
});

test("`raft-lite locks` lists the clients that are waiting for a lock", async () => {
  const held = await client.lock("jobs/b");
  const next = client.lock("jobs/b", { holder: "second" });
  const locks = async (...flags: string[]) =>
    (await runRaftLite(sandbox, address, ["locks", ...flags])).stdout;
  await until("the waiter is listed", async () => /^waits for .*\njobs\/b +second /m.test(await locks()));
  expect(JSON.parse(await locks("--json"))[0]).toMatchObject({
    lock: "jobs/b",
    waiters: [{ holder: "second" }],
  });
  await held.release();
  await (await next).release();
});

test("`kv watch` and the other commands keep working when the leader is killed", async () => {
  const leader = await cluster.leader();
  const all = [leader, ...cluster.others(leader)].map(({ url }) => url).join();
  await putAll("seen/old");
  const watch = sandbox.raftLite("watch", ["kv", "watch", "--prefix", "seen/", "--json", "--url", all]);
  await until(
    "the watch has begun",
    async () => (await client.put("seen/start", String(Date.now()))) && watch.stdout !== "",
  );
  await leader.kill();
  for (const words of [
    ["kv", "put", "seen/new", "1"],
    ["command", "DEL seen/old"],
    ["backup", "all.backup"],
    ["members"],
  ])
    expect(await runRaftLite(sandbox, all, words), words[0]).toMatchObject({ code: 0 });
  await watch.line(/"Event":"delete"/);
  watch.signal("SIGINT");
  expect(await watch.ended()).toMatchObject({ code: 0 });
  const changes = watch.stdout
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line));
  expect(
    changes.filter(({ Key }) => Key !== "seen/start").sort((a, b) => a.Key.localeCompare(b.Key)),
  ).toMatchObject([
    { Event: "put", Key: "seen/new", Value: btoa("1") },
    { Event: "delete", Key: "seen/old" },
  ]);
  const dead = await runRaftLite(sandbox, leader.url, ["kv", "watch", "a", "--timeout", "1s"]);
  expect(dead).toMatchObject({ code: 1, stderr: expect.stringContaining(leader.url) });
  expect(await runRaftLite(sandbox, all, ["kv", "delete", "--all"])).toMatchObject(SILENT);
  expect(await client.keys("")).toEqual([]);
});
