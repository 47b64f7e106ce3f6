import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { afterAll, beforeAll, expect, test } from "vitest";
import { startNode } from "../../../ec2-node/start-node.ts";
import { Client } from "../../../shared/client/client.ts";
import type { Frame } from "../../../shared/replica/snapshots/frames.ts";
import { FrameWriter, SnapshotFrameReader } from "../../../shared/replica/snapshots/frames.ts";
import { blocksOf } from "../../package/tarball/blocks-of.ts";
import { runRaftLite } from "../../support/process/command-line.ts";
import { findTool } from "../../support/process/find-tool.ts";
import { BIN, NODE, Sandbox } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

/** Undoing a delete. The tests share one node, and each has a prefix of its own. */
const sandbox = new Sandbox();
const temporary = sandbox.folder("tmp");
const env = { ...process.env, TMPDIR: temporary, TEMP: temporary, NODE_DISABLE_COMPILE_CACHE: "1" };
const IS_WINDOWS = process.platform === "win32";
let url: string;
let client: Client;

beforeAll(async () => {
  const node = await startNode({ id: "A", host: "127.0.0.1", port: 0, dataDir: sandbox.folder("A") });
  sandbox.atEnd(() => node[Symbol.asyncDispose]());
  url = node.url;
  client = new Client({ nodes: [url] });
});
afterAll(() => sandbox.dispose());

const kv = (line: string, input?: string | Uint8Array) =>
  runRaftLite(sandbox, url, ["kv", ...line.split(" ")], input);
const save = (name: string, bytes: Uint8Array) => writeFileSync(join(sandbox.directory, name), bytes);

async function backUp(name: string): Promise<Buffer> {
  const bytes = Buffer.from(await (await fetch(`${url}/v1/backup`)).arrayBuffer());
  save(name, bytes);
  return bytes;
}

/** Runs `kv export` with no node to contact, and checks that it leaves no temporary files. */
async function exportOffline(line: string) {
  const [port] = await sandbox.ports(1);
  const options = { env: { ...env, RAFT_ADDRESS: `127.0.0.1:${port}` } };
  const running = sandbox.raftLite("export", ["kv", "export", ...line.split(" ")], options);
  const { code } = await running.ended();
  expect(readdirSync(temporary)).toEqual([]);
  return { code, stdout: running.stdout, stderr: running.stderr };
}

/** Rewrites a backup with valid frame checksums. */
function rewritten(backup: Uint8Array, change: (frame: Frame) => Frame): Buffer {
  const writer = new FrameWriter();
  return Buffer.concat([...new SnapshotFrameReader().read(backup)].map((one) => writer.write(change(one))));
}

test("`kv export --from` prints the backup's keys as `kv export` does, without locks and registrations", async () => {
  await using _plain = await client.lock("then/lock");
  await using _overwritten = await client.lock("then/overwritten");
  await kv("put then/overwritten v");
  const { ID: session } = (await (await fetch(`${url}/v1/session/create`, { method: "PUT" })).json()) as {
    ID: string;
  };
  await client.txn([{ verb: "lock", key: "then/held", value: "data", session }]);
  const instance = await client.register("then/instance", "10.0.0.7");
  await client.put("then/ü", randomBytes(100), { flags: 2n ** 64n - 1n });
  await client.put("then/brief", "v", { expireInMs: 3000 });
  const backup = await backUp("then.backup");
  await instance.release();
  const { stdout } = await kv("export");
  const keys = JSON.parse(stdout).map(({ key }: { key: string }) => key);
  expect(keys).toEqual(["then/brief", "then/held", "then/ü"]);
  await until("the key has expired", async () => (await client.get("then/brief")) === null);

  save("then.gz", gzipSync(backup));
  expect(await exportOffline("--from then.backup")).toEqual({
    code: 0,
    stdout,
    stderr: expect.stringMatching(/^5 keys omitted/),
  });
  expect(await exportOffline("then/ --from then.gz")).toEqual({
    code: 0,
    stdout,
    stderr: expect.stringMatching(/^3 keys omitted/),
  });
  expect((await exportOffline("other/ --from then.gz")).stdout).toBe("[]\n");
  expect(readFileSync(join(sandbox.directory, "then.backup")).equals(backup)).toBe(true);

  await client.delete("then/ü");
  expect((await kv("import - --only-missing", stdout)).stderr).toBe(
    "1 key imported; 1 key skipped (already present); 1 key skipped (expired)\n",
  );
  expect((await client.get("then/ü"))?.exactFlags).toBe(2n ** 64n - 1n);
});

test("`kv export --from` prints one line and no keys for a backup that it cannot read", async () => {
  await client.put("bad/a", randomBytes(200_000));
  await client.put("bad/z", "the last value");
  const backup = await backUp("good.backup");
  save("cut", backup.subarray(0, -1));
  const newer = (frame: Frame): Frame =>
    frame.kind === "head" ? { ...frame, head: { ...frame.head, format: 99 } } : frame;
  save("newer", rewritten(backup, newer));
  const rotten = (frame: Frame): Frame => {
    for (const cell of frame.kind === "rows" ? frame.rows.rows.flat() : []) {
      if (!(cell instanceof Uint8Array)) continue;
      const at = Buffer.from(cell).indexOf("the last value");
      if (at >= 0) cell[at] = 0;
    }
    return frame;
  };
  save("rotten", rewritten(backup, rotten));
  const causes = {
    cut: "is corrupt",
    newer: "use a newer",
    rotten: "corrupt data",
    none: "ENOENT",
    "-": "pipe",
  };
  for (const [file, cause] of Object.entries(causes)) {
    const stderr = expect.stringMatching(`^raft-lite: .*${cause}.*\n$`);
    expect(await exportOffline(`bad/ --from ${file}`)).toEqual({ code: 1, stdout: "", stderr });
  }
  const missing = join(temporary, "missing");
  const running = sandbox.raftLite("export", ["kv", "export", "--from", "good.backup"], {
    env: { ...env, TMPDIR: missing, TEMP: missing },
  });
  expect(await running.ended()).toMatchObject({ code: 1 });
  expect(running.stderr).toContain("set TMPDIR");
});

test.skipIf(IS_WINDOWS)("`kv export --from` cleans up after a closed pipe and after Ctrl+C", async () => {
  await client.put("stop/large", randomBytes(700_000));
  await backUp("stop.backup");
  const line = `"${NODE}" "${BIN}" kv export --from stop.backup`;
  const head = sandbox.run("sh", "sh", ["-c", `${line} | head -n 1`], { env });
  await head.ended();
  expect([head.stdout, head.stderr, readdirSync(temporary)]).toEqual(["[\n", "", []]);

  // The export blocks, because it holds the only reading end of its pipe.
  const blocked = sandbox.run("sh", "sh", ["-c", `mkfifo full && exec ${line} 1<>full`], { env });
  await until("the export has begun", () => readdirSync(temporary).length > 0);
  blocked.signal("SIGINT");
  expect(await blocked.ended()).toMatchObject({ code: 1 });
  expect(readdirSync(temporary)).toEqual([]);
});

test("`kv import` names --from when it is given a backup", async () => {
  const backup = await backUp("import.backup");
  for (const input of [backup, gzipSync(backup)])
    expect(await kv("import -", input)).toMatchObject({ code: 1, stderr: expect.stringContaining("--from") });
});

test.skipIf(findTool("jq") === null)(
  "etcd's JSON is refused, and imports after the guide's jq line",
  async () => {
    const base64 = (text: string) => Buffer.from(text).toString("base64");
    const kvs = [
      { key: base64("/etcd/größe"), value: "/wA=" },
      { key: base64("/etcd/empty") },
      { key: base64("/etcd/leased"), value: "MQ==", lease: 7587 },
    ].map((row) => ({ ...row, create_revision: 2, mod_revision: 2, version: 1 }));
    const input = JSON.stringify({ header: { revision: 2 }, kvs, count: 3 });
    const stderr = expect.stringContaining("etcd JSON");
    expect(await kv("import -", input)).toMatchObject({ code: 1, stderr });
    expect(await kv("import -", JSON.stringify([kvs[0]]))).toMatchObject({ code: 1, stderr });
    const [line] = /jq .*/.exec(blocksOf("docs/start/from-etcd-or-consul.md", "sh")[0]!)!;
    execFileSync("sh", ["-c", line], { input, cwd: sandbox.directory });
    expect(await kv("import keys.json")).toMatchObject({ code: 0, stderr: "2 keys imported\n" });
    expect((await client.list("/etcd/")).map(({ key, value }) => [key, ...value])).toEqual([
      ["/etcd/empty"],
      ["/etcd/größe", 255, 0],
    ]);
  },
);
