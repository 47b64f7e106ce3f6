import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { gzipSync } from "node:zlib";
import { afterAll, beforeAll, expect, test } from "vitest";
import { restoreDirectory } from "../../../cli/backup/restore-directory.ts";
import { backUpDirectory } from "../../../cli/backup/stopped-node.ts";
import { startNode } from "../../../ec2-node/start-node.ts";

const root = mkdtempSync(join(tmpdir(), "raft-lite-gzip-"));
let backup: Buffer;

beforeAll(async () => {
  const node = await startNode({ id: "A", port: 0, dataDir: join(root, "A") });
  for (const text of ["SET x=1", "SET y=2"]) await node.execute(text);
  await node.stop();
  await backUpDirectory(join(root, "plain"), join(root, "A"), { replace: false });
  backup = readFileSync(join(root, "plain"));
});
afterAll(() => rmSync(root, { recursive: true }));

const target = () => ({ directory: mkdtempSync(join(root, "N")), id: "N", address: "http://127.0.0.1:8000" });

function saved(bytes: Uint8Array | string): string {
  const file = join(root, "given");
  writeFileSync(file, bytes);
  return file;
}

test("a gzipped backup is restored regardless of its file name", { tags: "long" }, async () => {
  const place = target();
  expect(await restoreDirectory(saved(gzipSync(backup)), place)).toMatchObject({ keys: 2 });
  await using node = await startNode({ id: "N", port: 0, dataDir: place.directory });
  expect(await (await fetch(`${node.url}/v1/kv/y?raw`)).text()).toBe("2");
});

test("a gzipped backup is restored from a pipe that delivers one byte at a time", {
  tags: "long",
}, async () => {
  const stream = Readable.from([...gzipSync(backup)].map((byte) => Uint8Array.of(byte)));
  expect(await restoreDirectory({ name: "standard input", stream }, target())).toMatchObject({ keys: 2 });
});

test.each<[string, () => Uint8Array | string, RegExp]>([
  ["a truncated gzip file", () => gzipSync(backup).subarray(0, -4), /corrupt: the gzip data is truncated/],
  [
    "gzip with a wrong checksum",
    () => gzipSync(backup).fill(0, gzipSync(backup).length - 8),
    /gzip decompression failed/,
  ],
  ["a gzipped truncated backup", () => gzipSync(backup.subarray(0, -4)), /corrupt: it is truncated/],
  ["a gzipped empty file", () => gzipSync(""), /not a Raft Lite backup/],
  ["a backup that was gzipped twice", () => gzipSync(gzipSync(backup)), /not a Raft Lite backup/],
  ["an error that curl has saved", () => '{"code":"unauthorized"}', /not a Raft Lite backup/],
])("restoring %s fails with an error that names the cause", async (_, bytes, cause) => {
  const place = target();
  await expect(restoreDirectory(saved(bytes()), place)).rejects.toThrow(cause);
  const stream = Readable.from([Buffer.from(bytes())]);
  await expect(restoreDirectory({ name: "standard input", stream }, place)).rejects.toThrow(cause);
  expect(readdirSync(place.directory)).toEqual([]);
});
