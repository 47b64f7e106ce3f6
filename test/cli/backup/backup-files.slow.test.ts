import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { restoreDirectory } from "../../../cli/backup/restore-directory.ts";
import { backUpDirectory } from "../../../cli/backup/stopped-node.ts";
import { writeBackup } from "../../../cli/backup/write-backup.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import { defineStateMachine } from "../../../shared/programs/define-state-machine.ts";
import { FrameWriter, SNAPSHOT_FORMAT } from "../../../shared/replica/snapshots/frames.ts";
import { call } from "../../support/process/http.ts";
import { storedContent, unpackMember } from "../../system/compat/support/released-data.ts";

let root: string;
let data: string;
let backup: string;
let target: string;

const keep = { replace: false };
const restore = (file: string, directory = target) =>
  restoreDirectory(file, { directory, id: "N", address: "http://127.0.0.1:8000" });

beforeAll(async () => {
  root = mkdtempSync(join(tmpdir(), "raft-lite-backup-"));
  data = join(root, "A");
  await using node = await startNode({ id: "A", port: 0, dataDir: data });
  for (const text of ["SET x=1", "SET y=2", "SET x=3", "DEL y", "SET z=4"]) await node.execute(text);
  await node.stop();
  backup = join(root, "whole.backup");
  expect(await backUpDirectory(backup, data, keep)).toMatchObject({ keys: 2 });
});
beforeEach(() => {
  target = join(root, "target");
  rmSync(target, { recursive: true, force: true });
});
afterAll(() => rmSync(root, { recursive: true }));

describe("a bad restore is refused, and leaves the directory unchanged", () => {
  test("`restore` rejects a backup that is corrupted or truncated at any byte", {
    timeout: 120_000,
  }, async () => {
    const bytes = readFileSync(backup);
    mkdirSync(target);
    const refused = async (content: Uint8Array, at: number) => {
      const file = join(root, `damaged-${at % 32}.backup`);
      writeFileSync(file, content);
      const code = expect.stringMatching(/^(no-backup|backup-damaged)$/);
      await expect(restore(file), `byte ${at}`).rejects.toMatchObject({ code });
    };
    const flipped = (at: number) =>
      bytes.map((byte, index) => (index === at ? byte ^ (1 << (at % 8)) : byte));
    // Most of the time is waiting for files, so 32 are read at once.
    for (let first = 0; first < bytes.length; first += 32) {
      const some = Array.from({ length: Math.min(32, bytes.length - first) }, (_, at) => first + at);
      await Promise.all(some.map((at) => refused(flipped(at), at)));
      await Promise.all(some.map((at) => refused(bytes.subarray(0, at), at)));
    }
    await refused(Buffer.concat([bytes, new Uint8Array(1)]), 0);
    await refused(Buffer.concat([bytes, bytes]), 0);
    expect(readdirSync(target)).toEqual([]);
  });

  test("`restore` rejects a file that is not a backup, has a newer format, or is missing", async () => {
    const file = join(root, "other");
    writeFileSync(file, "SQLite format 3\0".repeat(100));
    await expect(restore(file)).rejects.toMatchObject({ code: "no-backup" });
    const head = {
      format: SNAPSHOT_FORMAT + 1,
      start: { index: 0, time: 0, commands: 0 },
      applied: 0,
      after: 0,
    };
    writeFileSync(file, new FrameWriter().write({ kind: "head", head }));
    await expect(restore(file)).rejects.toMatchObject({ code: "backup-too-new" });
    await expect(restore(join(root, "nothing"))).rejects.toMatchObject({ code: "backup-unreadable" });
    await expect(restore(root)).rejects.toMatchObject({ code: "backup-unreadable" });
    expect(existsSync(target)).toBe(false);
  });
});

test("a node restarts after an offline backup, and an offline backup of a running node is refused", async () => {
  const file = join(root, "running.backup");
  await using node = await startNode({ id: "A", port: 0, dataDir: data });
  await expect(backUpDirectory(file, data, keep)).rejects.toMatchObject({
    code: "directory-in-use",
    message: expect.stringContaining("stop it first"),
  });
  expect((await node.execute("GET x")).result).toBeDefined();
  expect(existsSync(file)).toBe(false);
  await expect(backUpDirectory(file, join(root, "nowhere"), keep)).rejects.toMatchObject({ code: "no-data" });
  expect(existsSync(join(root, "nowhere"))).toBe(false);
  await expect(backUpDirectory(file, root, keep)).rejects.toMatchObject({
    message: expect.stringContaining(`specify one of ${data}`),
  });
});

describe("writing a backup file", () => {
  const parts = () => [readFileSync(backup)];
  const named = () => readdirSync(root).filter((name) => name.startsWith("new"));

  test("a backup file gets its final name only when it is complete", async () => {
    const file = join(root, "new.backup");
    async function* broken() {
      yield readFileSync(backup).subarray(0, 500);
      expect(existsSync(file)).toBe(false);
      throw new Error("the connection broke");
    }
    await expect(writeBackup(file, broken, keep)).rejects.toThrow("the connection broke");
    const short = () => [readFileSync(backup).subarray(0, 500)];
    await expect(writeBackup(file, short, keep)).rejects.toMatchObject({ code: "backup-damaged" });
    expect(named()).toEqual([]);
  });

  test("a backup overwrites an existing file only if the file is empty or `replace` is set", async () => {
    const file = join(root, "new.backup");
    writeFileSync(file, "");
    await writeBackup(file, parts, keep);
    await expect(writeBackup(file, parts, keep)).rejects.toMatchObject({ code: "file-exists" });
    await writeBackup(file, parts, { replace: true });
    expect(readFileSync(file)).toEqual(readFileSync(backup));
    expect(named()).toEqual(["new.backup"]);
    await expect(writeBackup(join(root, "no/such/new"), parts, keep)).rejects.toMatchObject({
      code: "backup-not-written",
    });
  });
});

test("a data directory of release 0.1 can be backed up and restored", async () => {
  const old = join(root, "release-0.1");
  unpackMember("C", old);
  const file = join(root, "release-0.1.backup");
  expect(await backUpDirectory(file, old, keep)).toMatchObject({ keys: 71, index: 140, term: 4 });
  await restore(file);
  await using node = await startNode({ id: "N", port: 0, dataDir: target });
  const { text } = await call(`${node.url}/v1/kv/?recurse`);
  const rows = (JSON.parse(text) as object[]).map((row) => JSON.stringify(row));
  expect(rows).toEqual(
    storedContent()
      .replaceAll('"Value":""', '"Value":null')
      .split("\n")
      .filter((line) => line.includes('"Key"')),
  );
});

test("an offline backup of a custom state machine holds its saved state and the commands since that save", async () => {
  const tally = defineStateMachine({
    initial: () => ({ sum: 0 }),
    commands: { add: (state, by: number) => (state.sum += by) },
  });
  const dataDir = join(root, "P");
  const node = await startNode({ id: "P", port: 0, dataDir, stateMachine: tally.create() });
  for (let by = 1; by <= 4; by++) await node.execute(tally.commands.add(by));
  await node.stop();
  const file = join(root, "program.backup");
  expect(await backUpDirectory(file, dataDir, keep)).toMatchObject({ keys: null });
  await restoreDirectory(file, { directory: target, id: "P", address: "http://127.0.0.1:8000" });
  await using again = await startNode({ id: "P", port: 0, dataDir: target, stateMachine: tally.create() });
  expect((await again.execute(tally.commands.add(1))).result).toBe(11);
});
