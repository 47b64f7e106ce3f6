import {
  appendFileSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from "vitest";
import { writeCompactBackup } from "../../../cli/backup/compact-backup.ts";
import { fetchBackup } from "../../../cli/backup/fetch-backup.ts";
import type { OutputPipe } from "../../../cli/backup/pipes.ts";
import { restoreDirectory } from "../../../cli/backup/restore-directory.ts";
import { backUpDirectory } from "../../../cli/backup/stopped-node.ts";
import { exportBackup } from "../../../cli/kv/export-backup.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import { createClient } from "../../../exports/client.ts";
import { defineStateMachine } from "../../../exports/main.ts";
import type { StateMachine } from "../../../shared/replica/state-machine/state-machine.ts";
import { KeyValueStore } from "../../../shared/store/key-value-store.ts";

describe("a backup of the store", { tags: "long" }, () => {
  const options = { replace: false };
  const rowsAt = async (url: string) => (await fetch(`${url}/v1/kv/kept?recurse`)).json();
  let root: string;
  let node: Awaited<ReturnType<typeof startNode>>;
  let rows: unknown;
  let session: string;

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), "raft-lite-compact-"));
    node = await startNode({ id: "A", port: 0, dataDir: join(root, "A") });
    const client = createClient({ nodes: [node.url] });
    const many = Array.from({ length: 5000 }, (_, at) => ({ put: `kept/${at}`, value: `value ${at}` }));
    await client.batch([
      { put: "batch", value: "OLD-batch" },
      ...many.slice(0, 2500),
      { put: "kept/empty", value: "" },
    ]);
    await client.batch(many.slice(2500));
    for (const key of ["deleted", "kept/swapped", "kept/put", "tree/a"]) await client.put(key, `OLD-${key}`);
    await client.command("GET deleted");
    await client.command("CAS kept/swapped OLD-kept/swapped new");
    await client.put("kept/put", "new");
    for (const key of ["batch", "deleted", "tree/?recurse"])
      await fetch(`${node.url}/v1/kv/${key}`, { method: "DELETE" });
    session = (
      (await (await fetch(`${node.url}/v1/session/create`, { method: "PUT" })).json()) as { ID: string }
    ).ID;
    rows = await rowsAt(node.url);
  });
  afterEach(() => void vi.unstubAllEnvs());
  afterAll(async () => {
    await node.stop();
    rmSync(root, { recursive: true });
  });

  function withoutTemporarySpace(): void {
    for (const name of ["TMPDIR", "TEMP"]) vi.stubEnv(name, join(root, "missing"));
  }

  const pipeTo = (name: string): OutputPipe => ({
    name,
    write: async (part) => appendFileSync(join(root, name), part),
    finish: async () => undefined,
  });

  async function restoredText(name: string): Promise<string> {
    const dataDir = join(root, `${name}-restored`);
    await restoreDirectory(join(root, name), {
      directory: dataDir,
      id: "N",
      address: "http://127.0.0.1:8000",
    });
    await using restored = await startNode({ id: "N", port: 0, dataDir });
    expect(await rowsAt(restored.url)).toEqual(rows);
    const text = readFileSync(join(root, name), "latin1");
    expect(text.includes(session)).toBe(true);
    return text;
  }

  test("holds no deleted or overwritten value, and restores the same keys", async () => {
    await writeCompactBackup(join(root, "running"), () => fetchBackup(node.url, null), options);
    expect((await restoredText("running")).match(/OLD-\w+/g)).toBeNull();
  });

  test("holds no checksum of a write, which would confirm a guess at an old value", async () => {
    const [file, directory] = [join(root, "checksums"), join(root, "checksums-restored")];
    await writeCompactBackup(file, () => fetchBackup(node.url, null), options);
    const marks = [...readFileSync(file, "latin1").matchAll(/\["[0-9a-f]{16,}-\d+",\d+,(-?)\d+/g)];
    expect(new Set(marks.map(([, sign]) => sign))).toEqual(new Set([""]));
    await restoreDirectory(file, { directory, id: "N", address: "http://127.0.0.1:8000" });
    using database = new DatabaseSync(join(directory, "raft.sqlite"));
    const floors = database.prepare("SELECT DISTINCT origin_floor FROM entries WHERE origin_node LIKE '#%'");
    expect(floors.all()).toEqual([{ origin_floor: 0 }]);
  });

  test("needs no temporary space", async () => {
    withoutTemporarySpace();
    await writeCompactBackup(pipeTo("piped"), () => fetchBackup(node.url, null), options);
    expect((await restoredText("piped")).match(/OLD-\w+/g)).toBeNull();
  });

  test("from GET /v1/backup holds no old value", async () => {
    writeFileSync(join(root, "fetched"), await (await fetch(`${node.url}/v1/backup`)).bytes());
    expect((await restoredText("fetched")).match(/OLD-\w+/g)).toBeNull();
  });

  test("of a stopped node holds no old value either", async () => {
    await node.stop();
    await backUpDirectory(join(root, "stopped"), join(root, "A"), options);
    expect((await restoredText("stopped")).match(/OLD-\w+/g)).toBeNull();
  });

  test("of a stopped node is prepared beside its file, if there is no temporary space", async () => {
    await node.stop();
    withoutTemporarySpace();
    await backUpDirectory(join(root, "beside"), join(root, "A"), options);
    expect((await restoredText("beside")).match(/OLD-\w+/g)).toBeNull();
    expect(readdirSync(root).filter((name) => name.startsWith("raft-lite-"))).toEqual([]);
  });

  test("of a stopped node fails, and writes nothing, if it cannot be prepared anywhere", async () => {
    await node.stop();
    withoutTemporarySpace();
    await expect(backUpDirectory(pipeTo("failed"), join(root, "A"), options)).rejects.toMatchObject({
      code: "backup-not-written",
      message: expect.stringMatching(/deleted values.*set TMPDIR/),
    });
    expect(existsSync(join(root, "failed"))).toBe(false);
  });

  test("of a wrapper class succeeds, and can be loaded, at a later version of the wrapper", async () => {
    const wrapper = (store = new KeyValueStore()): StateMachine => ({
      version: 2,
      since: () => 2,
      open: (storage, applied) => store.open(storage, applied),
      apply: (entry) => store.apply(entry),
      flush: () => store.flush(),
      copy: () => store.copy(),
      acceptText: (text) => store.acceptText(text),
      describe: (schema, bytes) => store.describe(schema, bytes),
    });
    const stateMachine = wrapper();
    await using other = await startNode({ id: "A", port: 0, dataDir: join(root, "wrapper"), stateMachine });
    await other.execute("SET a=1");
    const summary = await writeCompactBackup(pipeTo("wrapped"), () => fetchBackup(other.url, null), options);
    expect(summary.keys).toBe(1);
    const file = join(root, "wrapped");
    // Only a backup that has been loaded can show that the prefix has a needless slash.
    await expect(exportBackup(file, "/a")).rejects.toThrow("slash");
    const dataDir = join(root, "wrapper-restored");
    await restoreDirectory(file, { directory: dataDir, id: "A", address: other.url });
    await using restored = await startNode({ id: "A", port: 0, dataDir, stateMachine: wrapper() });
    expect((await restored.execute("GET a")).result).toBe("1");
  });

  test("of another state machine succeeds without temporary space", async () => {
    const stateMachine = defineStateMachine({ initial: () => ({}), commands: { note() {} } }).create();
    await using other = await startNode({ id: "A", port: 0, dataDir: join(root, "other"), stateMachine });
    withoutTemporarySpace();
    const summary = await writeCompactBackup(pipeTo("plain"), () => fetchBackup(other.url, null), options);
    expect(summary).toMatchObject({ keys: null, bytes: readFileSync(join(root, "plain")).length });
  });
});
