import { once } from "node:events";
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { Readable } from "node:stream";
import { gzipSync } from "node:zlib";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { restoreDirectory } from "../../../cli/backup/restore-directory.ts";
import { backupCommand } from "../../../cli/commands/backup-command.ts";
import { restoreCommand } from "../../../cli/commands/restore-command.ts";
import { lockDirectory } from "../../../ec2-node/disk/directory-lock.ts";
import { Client } from "../../../shared/client/client.ts";
import { IS_WINDOWS } from "../../support/machine.ts";
import { Sandbox } from "../../support/process/sandbox.ts";
import { filesIn, runInProcess, said, startNodeIn } from "../in-process.ts";

/** What `raft-lite backup` and `restore` overwrite, and what they must not. */
const sandbox = new Sandbox();
const stopped = join(sandbox.directory, "stopped");
const whole = join(sandbox.directory, "whole.backup");
let url: string;
let bytes: Buffer;
/** A new, empty directory for each test. */
let folder: string;
let file: string;
let folders = 0;

const backup = (...words: string[]) => runInProcess(backupCommand(), words, url);
const restore = (from: string, directory: string, ...words: string[]) =>
  runInProcess(restoreCommand(), [from, "--data-dir", directory, "--id", "N", ...words]);

beforeAll(async () => {
  const node = await startNodeIn(sandbox, "stopped");
  await node.execute("SET x=1");
  await node.stop();
  ({ url } = await startNodeIn(sandbox, "running"));
  await new Client({ nodes: [url] }).batch(["a", "b"].map((put) => ({ put, value: "v" })));
  await backup(whole);
  bytes = readFileSync(whole);
});
beforeEach(() => {
  folder = sandbox.folder(`test-${++folders}`);
  file = join(folder, "file");
});
afterAll(() => sandbox.dispose());

describe.each([
  ["a running node", [], "2 keys"],
  ["a stopped node", ["--data-dir", stopped], "1 keys"],
])("`backup` of %s", (_, source, count) => {
  const written = { code: 0, stdout: expect.stringContaining(count), stderr: "" };

  test("it overwrites a file only with --force", async () => {
    writeFileSync(file, "earlier");
    expect(await backup(file, ...source)).toEqual(said(1, "already exists"));
    expect(filesIn(folder)).toEqual({ file: "earlier" });
    expect(await backup(file, ...source, "--force")).toEqual(written);
    expect(readdirSync(folder)).toEqual(["file"]);
    expect((await restore(file, join(folder, "data"))).stdout).toContain(`Restored ${count}`);
  });

  test("it fills an empty file without --force", async () => {
    writeFileSync(file, "");
    expect(await backup(file, ...source)).toEqual(written);
    expect(lstatSync(file).size).toBeGreaterThan(0);
  });

  test("--force never replaces a directory", async () => {
    writeFileSync(file, "mine");
    expect(await backup(folder, ...source, "--force")).toEqual(said(1, "is not a regular file"));
    expect(filesIn(folder)).toEqual({ file: "mine" });
  });

  test("it replaces the file that an interrupted backup left, but not a directory of that name", async () => {
    const unfinished = `${file}.unfinished`;
    writeFileSync(unfinished, "partial");
    expect(await backup(file, ...source)).toEqual(written);
    mkdirSync(unfinished);
    writeFileSync(join(unfinished, "notes"), "mine");
    expect(await backup(file, ...source, "--force")).toEqual(said(1, "is a directory"));
    expect(filesIn(unfinished)).toEqual({ notes: "mine" });
  });

  test.skipIf(IS_WINDOWS)("--force never replaces a link, or the file behind it", async () => {
    const link = join(folder, "link");
    writeFileSync(file, "mine");
    symlinkSync(file, link);
    expect(await backup(link, ...source, "--force")).toEqual(said(1, "is not a regular file"));
    expect(lstatSync(link).isSymbolicLink()).toBe(true);
    expect(filesIn(folder)).toEqual({ file: "mine" });
  });
});

describe("`backup`", () => {
  /** Returns the URL of a server that answers with this status and the result of `body`. */
  async function serving(status: number, body: () => Uint8Array | string): Promise<string> {
    const server = createServer((_, response) => response.writeHead(status).end(body()));
    await once(server.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void server.close());
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  test.each([
    ["is cut off", 200, () => bytes.subarray(0, -1)],
    ["is empty", 200, () => ""],
    ["is a web page", 200, () => "<html>Please sign in</html>"],
    ["is refused", 503, () => ""],
  ])("--force keeps the earlier file if the download %s", async (_, status, body) => {
    writeFileSync(file, "earlier");
    expect((await backup(file, "--force", "--url", await serving(status, body))).code).toBe(1);
    expect(filesIn(folder)).toEqual({ file: "earlier" });
  });

  test("it does not overwrite a file that appears during the download", async () => {
    const racing = await serving(200, () => {
      writeFileSync(file, "meanwhile");
      return bytes;
    });
    expect(await backup(file, "--url", racing)).toEqual(said(1, "already exists"));
    expect(filesIn(folder)).toEqual({ file: "meanwhile" });
  });

  test("--force keeps the earlier file if the source is ambiguous, running or missing", async () => {
    writeFileSync(file, "earlier");
    const from = (directory: string, ...words: string[]) =>
      backup(file, "--force", "--data-dir", directory, ...words);
    expect(await from(stopped, "--url", url)).toEqual(
      said(2, "pass either --url (for a running node) or --data-dir (for a stopped node), not both"),
    );
    expect(await from(join(sandbox.directory, "running"))).toEqual(said(1, "stop it first"));
    expect(await from(join(folder, "missing"))).toEqual(said(1, "contains no node data"));
    expect(await from("")).toEqual(said(1, "contains no node data"));
    expect(readdirSync(folder)).toEqual(["file"]);
    expect(filesIn(folder)).toEqual({ file: "earlier" });
  });

  test.each([
    ["plain", () => bytes],
    ["gzipped", () => gzipSync(bytes)],
  ])(
    "--force keeps another cluster's %s backup, and replaces one of the same cluster",
    async (_, content) => {
      writeFileSync(file, content());
      expect(await backup(file, "--force", "--data-dir", stopped)).toEqual(said(1, "is a backup of cluster"));
      expect(readdirSync(folder)).toEqual(["file"]);
      expect(readFileSync(file).equals(content())).toBe(true);
      expect((await backup(file, "--force")).code).toBe(0);
    },
  );

  test("--force keeps the backup from an unrelated running cluster, but not from a restored one", async () => {
    expect((await backup(file, "--data-dir", stopped)).code).toBe(0);
    expect(await backup(file, "--force")).toEqual(said(1, "is a backup of cluster"));
    const dataDir = join(folder, "data");
    await restore(whole, dataDir);
    expect((await backup(file, "--force", "--data-dir", dataDir)).stdout).toContain("2 keys");
  });

  test("a stopped node keeps its data", { tags: "long" }, async () => {
    expect((await backup(file, "--data-dir", stopped)).code).toBe(0);
    await using node = await startNodeIn(sandbox, "stopped");
    expect((await new Client({ nodes: [node.url] }).get("x"))?.text()).toBe("1");
  });
});

describe("`restore`", () => {
  test.each(["mine", ".hidden", "raft.sqlite", "raft.sqlite-wal", "A/raft.sqlite"])(
    "it refuses a directory that holds %s",
    async (name) => {
      mkdirSync(join(folder, name, ".."), { recursive: true });
      writeFileSync(join(folder, name), "mine");
      expect(await restore(whole, folder)).toEqual(said(1, "is not empty"));
      expect(filesIn(folder)).toEqual({ [name]: "mine" });
    },
  );

  test("it never replaces a node's data, and has no --force", async () => {
    const before = filesIn(stopped);
    expect(await restore(whole, stopped)).toEqual(said(1, "is not empty"));
    expect(await restore(whole, stopped, "--force")).toEqual(said(2, "unknown option"));
    expect(filesIn(stopped)).toEqual(before);
  });

  // Windows has no directory lock.
  test.skipIf(IS_WINDOWS)("it refuses an empty directory that a starting node has locked", async () => {
    onTestFinished(lockDirectory(folder));
    expect((await restore(whole, folder)).code).toBe(1);
    expect(existsSync(join(folder, "raft.sqlite"))).toBe(false);
  });

  test("it does not replace a database that appears while the backup is verified", async () => {
    const restoring = restoreDirectory(whole, { directory: folder, id: "N", address: url });
    writeFileSync(join(folder, "raft.sqlite"), "meanwhile");
    await expect(restoring).rejects.toMatchObject({ code: "directory-not-empty" });
    expect(filesIn(folder)["raft.sqlite"]).toBe("meanwhile");
  });

  test("it replaces the leftovers of an interrupted restore, and keeps lost+found", async () => {
    mkdirSync(join(folder, "restore.unfinished", "raft.sqlite"), { recursive: true });
    mkdirSync(join(folder, "lost+found"));
    writeFileSync(join(folder, "lost+found", "found"), "mine");
    expect((await restore(whole, folder)).stdout).toContain("Restored 2 keys");
    expect(readdirSync(folder).sort()).toEqual(["lost+found", "raft.sqlite"]);
    expect(filesIn(join(folder, "lost+found"))).toEqual({ found: "mine" });
  });

  test("a damaged backup leaves no new directory, and does not remove an existing one", async () => {
    writeFileSync(file, bytes.subarray(0, -1));
    mkdirSync(join(folder, "empty"));
    // A file is verified before the directory is made, and standard input only afterwards.
    vi.spyOn(process, "stdin", "get").mockImplementation(() => Readable.from([readFileSync(file)]) as never);
    for (const from of [file, "-"])
      for (const name of ["new/data", "empty"])
        expect(await restore(from, join(folder, name))).toEqual(said(1, "corrupt"));
    expect(readdirSync(folder, { recursive: true }).sort()).toEqual(["empty", "file"]);
  });

  test("it has no default for the directory or the id", async () => {
    const run = (...words: string[]) => runInProcess(restoreCommand(), [whole, ...words]);
    expect(await run("--id", "N")).toEqual(said(2, "required option '--data-dir"));
    expect(await run("--data-dir", folder)).toEqual(said(2, "required option '--id"));
    expect(await restore(whole, "")).toEqual(said(2, "--data-dir is empty"));
    expect(readdirSync(folder)).toEqual([]);
  });

  test("it keeps values, flags, indexes, expiries and the file, and drops members and sessions", {
    tags: "long",
  }, async () => {
    const old = await startNodeIn(sandbox, "old");
    const client = new Client({ nodes: [old.url] });
    await client.put("kept/flags", "v", { flags: 7n });
    await client.put("kept/expiring", "v", { expireInMs: 3_600_000 });
    const created = await fetch(`${old.url}/v1/session/create`, { method: "PUT" });
    const { ID: session } = (await created.json()) as { ID: string };
    await client.txn([{ verb: "lock", key: "held", value: "data", session }]);
    await using _instance = await client.register("instance", "up");
    await backup(file, "--url", old.url);
    const before = readFileSync(file);

    const dataDir = join(folder, "data");
    expect((await restore(file, dataDir)).code).toBe(0);
    expect(readFileSync(file).equals(before)).toBe(true);
    const node = await startNodeIn(sandbox, "N", { dataDir });
    const restored = new Client({ nodes: [node.url] });
    const read = async (base: string, path: string) => (await fetch(base + path)).json();
    expect(await restored.keys("")).toEqual(["held", "kept/expiring", "kept/flags"]);
    expect(await read(node.url, "/v1/kv/kept/?recurse")).toEqual(await read(old.url, "/v1/kv/kept/?recurse"));
    const held = (await restored.get("held"))!;
    expect([held.text(), held.session]).toEqual(["data", null]);
    expect(await read(node.url, "/v1/session/list")).toEqual([]);
    expect(await read(node.url, "/v1/members")).toMatchObject([{ id: "N" }]);
  });
});

test.each([
  ["--advertise 127.0.0.1:9100", ["9100", "9101", "9102"]],
  ["--advertise http://10.0.0.1:80", ["80", "80", "80"]],
  ["--advertise http://10.0.0.1:9100 --port 7000", ["7000", "7000", "7000"]],
  ["--advertise https://proxy.example", ["8000", "8000"]],
])("after `restore %s`, the printed commands have the ports %j", async (flags, ports) => {
  const { stdout } = await restore(whole, folder, ...flags.split(" "));
  expect(stdout.match(/(?<=--port )\d+/g)).toEqual(ports);
});
