import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Command } from "commander";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { kvCommand } from "../../../cli/commands/kv-command.ts";
import { MAX_VALUE_BYTES } from "../../../cli/kv/calls.ts";
import { exportKeys } from "../../../cli/kv/export.ts";
import { createCaller } from "../../../shared/client/caller.ts";
import { Client } from "../../../shared/client/client.ts";
import { Sandbox } from "../../support/process/sandbox.ts";
import { runInProcess, said, startNodeIn } from "../in-process.ts";

/** What `raft-lite kv` deletes and overwrites, and what it must not. Each test begins with the keys of STORED. */
const STORED = { app: "1", "app/a": "2", "app/b\n": "3", apple: "4", other: "5" };
const SILENT = { code: 0, stdout: "", stderr: "" };

const sandbox = new Sandbox();
let url: string;
let client: Client;

beforeAll(async () => {
  ({ url } = await startNodeIn(sandbox, "A"));
  client = new Client({ nodes: [url] });
});
beforeEach(async () => {
  await fetch(`${url}/v1/kv/?recurse`, { method: "DELETE" });
  await client.batch(Object.entries(STORED).map(([put, value]) => ({ put, value })));
});
afterAll(() => sandbox.dispose());

const kv = (...words: string[]) => runInProcess(kvCommand(), words, url);
const indexOf = async (key: string) => (await client.get(key))!.modifyIndex;
const stored = async (from = client) =>
  Object.fromEntries((await from.list("")).map((entry) => [entry.key, entry.text()]));
const without = (...keys: string[]) =>
  Object.fromEntries(Object.entries(STORED).filter(([key]) => !keys.includes(key)));

function saved(content: string | Uint8Array): string {
  const file = join(sandbox.directory, "input");
  writeFileSync(file, content);
  return file;
}

test.each(["list", "export"])(
  "`kv %s` takes its prefix as an argument or as --prefix, but not both",
  async (verb) => {
    const expected = await kv(verb, "app/");
    expect(expected.stdout).toContain("app/a");
    expect(await kv(verb, "--prefix", "app/")).toEqual(expected);
    expect(await kv(verb, "app", "--prefix", "app/")).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("only one"),
    });
  },
);

test("`kv put KEY @FILE` is refused if that file exists, unless -- comes first", async () => {
  const word = `@${saved("new")}`;
  for (const words of [[word], [word, "--"]])
    expect(await kv("put", "app", ...words)).toEqual(said(2, "pass --file "));
  expect(await stored()).toEqual(STORED);
  for (const words of [["--", word], [`${word}.absent`], [`@${sandbox.directory}`], ["@"]]) {
    expect(await kv("put", "app", ...words)).toEqual(SILENT);
    expect((await client.get("app"))?.text()).toBe(words.at(-1));
  }
});

test.each([
  [["get", "app/"], 3, "kv list PREFIX"],
  [["delete", "app/"], 3, "kv delete --prefix PREFIX"],
  [["delete", "app/*", "--dry-run"], 3, "kv delete --prefix PREFIX, without the *"],
  [["import", "@app.json"], 1, "without @"],
])("%j names the right form", async (words, code, form) => {
  expect(await kv(...words)).toMatchObject({ code, stderr: expect.stringContaining(form) });
});

describe("`kv delete`", () => {
  test.each(["delete", "del", "rm", "remove"])(
    "`kv %s KEY` keeps the keys that begin with KEY",
    async (verb) => {
      expect(await kv(verb, "app")).toEqual(SILENT);
      expect(await stored()).toEqual(without("app"));
    },
  );

  test.each(["app/", "ap", "app*", "*"])("the key %s is not taken for a prefix or a pattern", async (key) => {
    expect(await kv("delete", key)).toEqual(said(3, `key "${key}" not found`));
    expect(await stored()).toEqual(STORED);
  });

  test.each([
    ["app/", ["app/a", "app/b\n"]],
    ["app", ["app", "app/a", "app/b\n", "apple"]],
    ["/", []],
    [" ", []],
    ["*", []],
  ])("--prefix '%s' deletes only the keys that begin with it", async (prefix, keys) => {
    expect(await kv("delete", "--prefix", prefix)).toEqual(SILENT);
    expect(await stored()).toEqual(without(...keys));
  });

  test("--all deletes every key", async () => {
    expect(await kv("delete", "--all")).toEqual(SILENT);
    expect(await stored()).toEqual({});
  });

  test("--cas deletes a key only at its current index", async () => {
    const index = await indexOf("app");
    for (const cas of [0, index - 1, index + 1]) {
      expect(await kv("delete", "app", "--cas", `${cas}`)).toEqual(said(3, "nothing was deleted"));
      expect(await stored()).toEqual(STORED);
    }
    expect(await kv("delete", "app", "--cas", `${index}`)).toEqual(SILENT);
    expect(await stored()).toEqual(without("app"));
  });

  test.each([
    [["app"], "app\n", "1 key"],
    [["--prefix", "app/"], "app/a\napp/b\\n\n", "2 keys"],
    [["--prefix", "none"], "", "0 keys"],
    [["--all"], "app\napp/a\napp/b\\n\napple\nother\n", "5 keys"],
  ])("%j with --dry-run lists the keys and deletes nothing", async (words, stdout, count) => {
    const stderr = `${count} would be deleted\n`;
    expect(await kv("delete", ...words, "--dry-run")).toEqual({ code: 0, stdout, stderr });
    expect(await stored()).toEqual(STORED);
  });

  test("--dry-run has the exit code that the delete would have", async () => {
    const index = await indexOf("app");
    const preview = (cas: number) => kv("delete", "--dry-run", "app", "--cas", `${cas}`);
    expect(await kv("delete", "ap", "--dry-run")).toEqual(said(3, 'key "ap" not found'));
    for (const cas of [0, index + 1]) expect(await preview(cas)).toEqual(said(3, "0 keys would be deleted"));
    expect(await preview(index)).toMatchObject({ code: 0, stdout: "app\n" });
    expect(await stored()).toEqual(STORED);
  });

  test("on a terminal, a prefix delete removes the same keys, and --dry-run removes none", async () => {
    const { isTTY } = process.stderr;
    onTestFinished(() => {
      process.stderr.isTTY = isTTY;
    });
    process.stderr.isTTY = true;
    expect((await kv("delete", "--all", "--dry-run")).code).toBe(0);
    expect(await kv("delete", "--prefix", "app/")).toEqual(said(0, "2 keys deleted"));
    expect(await stored()).toEqual(without("app/a", "app/b\n"));
  });

  test.each([
    [[], "pass a key, --prefix or --all"],
    [["--dry-run"], "pass a key, --prefix or --all"],
    [[""], "key"],
    [["--prefix", ""], "--prefix is empty"],
    [["--prefix="], "--prefix is empty"],
    [["--prefix", "", "--dry-run"], "--prefix is empty"],
    [["--prefix"], "argument missing"],
    [["app", "other"], "too many arguments"],
    [["app", "--all"], "only one"],
    [["", "--all"], "only one"],
    [["app", "--prefix", "app/"], "only one"],
    [["app", "--prefix", ""], "only one"],
    [["--prefix", "app/", "--all"], "only one"],
    [["--prefix", "", "--all"], "only one"],
    [["--prefix", "app/", "--cas", "1"], "--cas applies to a single key"],
    [["--prefix", "app/", "--cas", "0"], "--cas applies to a single key"],
    [["--all", "--cas", "1"], "--cas applies to a single key"],
    [["--all", "--cas", ""], "--cas applies to a single key"],
    [["app", "--cas", ""], "is not a valid index"],
    [["app", "--cas", "null"], "is not a valid index"],
    [["app", "--cas", "-1"], "is not a valid index"],
    [["app", "--cas", "--dry-run"], "is not a valid index"],
    [["--all", "--dryrun"], "unknown option"],
    [["--all=false"], "unknown option"],
    [["--all", "--url", ""], "--url is empty"],
  ])("%j is wrong usage, and deletes nothing", async (words, text) => {
    expect(await kv("delete", ...words)).toEqual(said(2, text));
    expect(await stored()).toEqual(STORED);
  });

  test("--help deletes nothing", async () => {
    expect((await kv("delete", "--all", "--help")).stdout).toContain("Usage:");
    expect(await stored()).toEqual(STORED);
  });

  test("--url wins over RAFT_ADDRESS, before or after the subcommand", async () => {
    const named = await startNodeIn(sandbox, "named");
    const other = new Client({ nodes: [named.url] });
    for (const words of [
      ["--url", named.url, "delete", "--all"],
      ["delete", "--all", "--url", named.url],
    ]) {
      await other.put("app", "v");
      expect(await kv(...words)).toEqual(SILENT);
      expect([await stored(), await stored(other)]).toEqual([STORED, {}]);
    }
  });
});

describe("`kv put`", () => {
  test("a plain put overwrites its key, and leaves it without flags or an expiry", async () => {
    await client.put("app", "brief", { flags: 7n, expireInMs: 3_600_000 });
    expect(await kv("put", "app", "new")).toEqual(SILENT);
    expect(await stored()).toEqual({ ...STORED, app: "new" });
    const { exactFlags, expiresAt } = (await client.get("app"))!;
    expect([exactFlags, expiresAt]).toEqual([0n, undefined]);
  });

  describe.each([
    ["a value", () => ["new"]],
    ["--file", () => ["--file", saved("new")]],
    ["--expire-in", () => ["new", "--expire-in", "1h"]],
    ["--ttl", () => ["new", "--ttl", "1h"]],
  ])("with %s", (_, value) => {
    const put = (key: string, cas: number) => kv("put", key, ...value(), "--cas", `${cas}`);

    test("--cas 0 creates a key, and never overwrites one", async () => {
      expect(await put("app", 0)).toEqual(said(3, '"app" already exists'));
      expect(await put("fresh", 0)).toEqual(SILENT);
      expect(await stored()).toEqual({ ...STORED, fresh: "new" });
    });

    test("--cas overwrites a key only at its current index", async () => {
      const index = await indexOf("app");
      expect(await put("app", index - 1)).toEqual(said(3, "nothing was written"));
      expect(await put("app", index + 1)).toEqual(said(3, "nothing was written"));
      expect(await put("absent", index)).toEqual(said(3, "nothing was written"));
      expect(await stored()).toEqual(STORED);
      expect(await put("app", index)).toEqual(SILENT);
      expect(await stored()).toEqual({ ...STORED, app: "new" });
    });
  });

  test.each(["--expire-in", "--ttl"])("%s keeps the key for as long as it says", async (flag) => {
    const before = Date.now();
    expect(await kv("put", "app", "new", flag, "2h")).toEqual(SILENT);
    const hours = ((await client.get("app"))!.expiresAt!.getTime() - before) / 3_600_000;
    expect(hours).toBeCloseTo(2, 1);
  });

  test.each([
    [[], "pass a value or --file"],
    [["new", "--file", "input"], "only one"],
    [["--file", ""], "the file name is empty"],
    [["two", "words"], "too many arguments"],
    [["-h"], "nothing was done"],
    [["\ufffd"], "not valid UTF-8"],
    [["new", "--cas", ""], "is not a valid index"],
    [["new", "--cas", "1.5"], "is not a valid index"],
    [["new", "--flags", ""], "--flags"],
    [["new", "--expire-in", "5"], "--expire-in"],
    [["new", "--expire-in", ""], "--expire-in"],
    [["new", "--ttl", "0s"], "--ttl"],
    [["new", "--ttl", "1h", "--expire-in", "2h"], "cannot be used with"],
  ])("KEY %j is wrong usage, and keeps the value", async (words, text) => {
    expect(await kv("put", "app", ...words)).toEqual(said(2, text));
    expect(await stored()).toEqual(STORED);
  });

  test("a file that is missing, a directory or too large does not replace the value", async () => {
    const put = (file: string) => kv("put", "app", "--file", file);
    expect(await put(join(sandbox.directory, "missing"))).toEqual(said(1, "cannot read"));
    expect(await put(sandbox.directory)).toEqual(said(1, "cannot read"));
    expect(await put(saved(new Uint8Array(MAX_VALUE_BYTES + 1)))).toEqual(said(1, "nothing was written"));
    expect(await stored()).toEqual(STORED);
  });
});

describe("`kv import`", () => {
  const row = (key: string, value = "new") => ({ key, value: btoa(value) });
  const importRows = (rows: unknown, ...flags: string[]) =>
    kv("import", saved(JSON.stringify(rows)), ...flags);

  test("by default it overwrites the keys of the file, and keeps all others", async () => {
    expect(await importRows([row("app/a"), row("app/c")])).toEqual(said(0, "2 keys imported\n"));
    expect(await importRows([])).toEqual(said(0, "0 keys imported\n"));
    expect(await stored()).toEqual({ ...STORED, "app/a": "new", "app/c": "new" });
  });

  test("the last entry of a key wins, also batches later, and each entry counts", async () => {
    const first = { ...row("a\0b", "first"), flags: 7, expiresAt: Date.now() - 60_000 };
    const rows = [first, row("a\0c", ""), row("large", "x".repeat(200_000)), row("a\0b", "last")];
    expect(await importRows(rows)).toEqual(said(0, "4 keys imported\n"));
    expect(await stored()).toMatchObject({ "a\0b": "last", "a\0c": "" });
    expect((await client.get("a\0b"))?.exactFlags).toBe(0n);
  });

  test("it does not write a key that would stay the same", async () => {
    const index = await indexOf("app");
    expect((await importRows([row("app", STORED.app), row("fresh"), row("other")])).code).toBe(0);
    expect(await indexOf("app")).toBe(index);
  });

  test("an expired entry neither overwrites nor deletes its key, even if an earlier entry has that key", async () => {
    const rows = [row("app"), { ...row("app"), expiresAt: Date.now() - 60_000 }];
    expect(await importRows(rows)).toEqual(said(0, "skipped (expired)"));
    expect(await stored()).toEqual(STORED);
  });

  test("--only-missing keeps the keys that exist, and counts a repeated key once", async () => {
    const rows = [row("app"), row("fresh", "first"), row("app"), row("fresh", "last")];
    const stderr = "1 key imported; 1 key skipped (already present)\n";
    expect(await importRows(rows, "--only-missing")).toEqual({ code: 0, stdout: "", stderr });
    expect(await stored()).toEqual({ ...STORED, fresh: "last" });
  });

  test.each([
    ["no key", { value: "" }],
    ["an empty key", row("")],
    ["no value", { key: "other" }],
    ["a value that is not base64", { key: "other", value: "text!" }],
    ["invalid flags", { ...row("other"), flags: -1 }],
    ["an invalid expiry", { ...row("other"), expiresAt: "tomorrow" }],
  ])("it imports nothing if an entry in a later batch has %s", async (_, bad) => {
    const rows = [row("app"), row("large", "x".repeat(200_000)), bad];
    expect(await importRows(rows)).toEqual(said(1, "nothing was imported"));
    expect(await stored()).toEqual(STORED);
  });

  test.each([
    ["is empty", ""],
    ["is truncated", `[${JSON.stringify(row("app"))},`],
    ["is not an array", JSON.stringify(row("app"))],
  ])("it imports nothing from a file that %s", async (text, content) => {
    expect(await kv("import", saved(content))).toEqual(said(1, text));
    expect(await stored()).toEqual(STORED);
  });

  test.each(["--dry-run", "--prefix=app/", "--cas=0"])(
    "it rejects %s instead of ignoring it",
    async (flag) => {
      expect(await importRows([row("app")], flag)).toEqual(said(2, "unknown option"));
      expect(await stored()).toEqual(STORED);
    },
  );
});

describe("`kv export`", () => {
  const keysOf = ({ stdout }: { stdout: string }) =>
    JSON.parse(stdout).map(({ key }: { key: string }) => key);

  test("it prints all keys by default and changes none, and an import undoes a delete", async () => {
    await client.put("other", STORED.other, { flags: 7n, expireInMs: 3_600_000 });
    const { expiresAt } = (await client.get("other"))!;
    const { stdout } = await kv("export");
    expect(await stored()).toEqual(STORED);
    await kv("delete", "--all");
    await kv("import", saved(stdout));
    expect(await stored()).toEqual(STORED);
    expect(await client.get("other")).toMatchObject({ exactFlags: 7n, expiresAt });
  });

  test("it prints only the prefix, and omits locks, which an import would make permanent", async () => {
    await using _lock = await client.lock("app/lock");
    expect(keysOf(await kv("export", "app/"))).toEqual(["app/a", "app/b\n"]);
  });

  test("it omits the keys that their session would delete, and keeps those that it would release", async () => {
    await using _instance = await client.register("app/instance", "up");
    const created = await fetch(`${url}/v1/session/create`, { method: "PUT" });
    const { ID: session } = (await created.json()) as { ID: string };
    await client.txn([{ verb: "lock", key: "app/held", value: "data", session }]);
    const exported = await kv("export", "app/");
    expect(keysOf(exported)).toEqual(["app/a", "app/b\n", "app/held"]);
    expect(exported.stderr).toMatch(/^1 key omitted[^\n]*\n$/);
  });

  test("it fails, and prints no key, if its token cannot see the session of one", async () => {
    const [admin, reader] = ["a".repeat(32), "r".repeat(32)];
    const node = await startNodeIn(sandbox, "T", { token: `admin ${admin} all\nreader ${reader} read:app/` });
    const owner = new Client({ nodes: [node.url], token: admin });
    await using _lock = await owner.lock("app/lock");
    await using instance = await owner.register("app/instance", "up");
    const exported = await runInProcess(
      kvCommand(),
      ["export", "app/", "--token-file", saved(reader)],
      node.url,
    );
    expect(exported).toEqual(said(1, 'cannot see the session of 1 key ("app/instance")'));
    expect(exported.stdout).toBe("");
    // A lock is recognized without its session.
    await instance.release();
    await owner.put("app/data", "1");
    const rest = await runInProcess(kvCommand(), ["export", "app/", "--token-file", saved(reader)], node.url);
    expect(keysOf(rest)).toEqual(["app/data"]);
  });

  test("it omits a registration that ends between the reads of the keys and of the sessions", async () => {
    const instance = await client.register("app/instance", "up");
    const caller = createCaller({
      nodes: [url],
      async fetch(request) {
        if (request.url.includes("/v1/session/list")) await instance.release();
        return fetch(request);
      },
    });
    const command = new Command("export").action(() => exportKeys(caller, "app/"));
    expect(keysOf(await runInProcess(command, []))).toEqual(["app/a", "app/b\n"]);
  });

  test.each(["export", "export --from", "check"])(
    "`kv %s` fails for a prefix that begins with a slash, unless it matches a key",
    async (line) => {
      await client.put("/etc/hosts", "1");
      const [verb, ...flags] = line.split(" ");
      if (flags.length > 0)
        flags.push(saved(Buffer.from(await (await fetch(`${url}/v1/backup`)).arrayBuffer())));
      expect(await kv(verb!, "/app/", ...flags)).toEqual(
        said(1, "The slash is part of the key here, unlike in Consul; did you mean app/?"),
      );
      for (const prefix of ["/", "none/"])
        expect(await kv(verb!, prefix, ...flags)).toMatchObject({ code: 0 });
    },
  );

  test("--from prints the backup's keys without locks and registrations, and does not change the file", async () => {
    await using _lock = await client.lock("app/lock");
    await using _instance = await client.register("app/instance", "up");
    const backup = Buffer.from(await (await fetch(`${url}/v1/backup`)).arrayBuffer());
    const file = saved(backup);
    await client.delete("app/a");
    expect(keysOf(await kv("export", "app/", "--from", file))).toEqual(["app/a", "app/b\n"]);
    expect(readFileSync(file).equals(backup)).toBe(true);
    expect(await client.get("app/a")).toBeNull();
    expect(await kv("import", file)).toEqual(said(1, "--from"));
  });

  test("an empty --from does not fall back to the cluster", async () => {
    expect(await kv("export", "--from", "")).toEqual(said(2, "--from is empty"));
  });
});
