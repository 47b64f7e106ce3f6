import { expect, test } from "vitest";
import { inspectBackup } from "../../../../cli/backup/backup-file.ts";
import { KnownHeaders, readHead } from "../../../../ec2-node/http/fast-path-request.ts";
import type { Frame } from "../../../../shared/replica/snapshots/frames.ts";
import { FrameWriter } from "../../../../shared/replica/snapshots/frames.ts";
import {
  decodeSessionCommand,
  encodeSessionCommand,
} from "../../../../shared/store/commands/session-command.ts";
import { KEYS, SEGMENTS } from "../../../../shared/store/snapshot/state-copies.ts";
import { readSegment } from "../../../../shared/store/tables/change-segment.ts";
import { seal } from "./backups.ts";

/** Tests specific inputs that a short fuzzer run may not generate. */

test("the fast-path HTTP parser leaves a request with a repeated header to node:http", () => {
  const bytes = Buffer.from("GET /v1/kv/a HTTP/1.1\r\nhost: h\r\naccept: a\r\nAccept: b\r\n\r\n");
  expect(readHead(bytes, new KnownHeaders()).type).toBe("other");
});

const content = (kind: Frame["kind"], value: unknown) =>
  new FrameWriter().write({ kind, [kind]: value } as unknown as Frame).subarray(8);
const head = content("head", { format: 1, start: { index: 0, time: 0, commands: 0 }, applied: 0, after: 0 });
const end = content("end", { index: 1, contained: 1, term: 1, clusterId: "c", tables: [KEYS.table] });
const nullIn = (table: string, column: string) =>
  content("rows", { table, columns: [column], rows: [[null]] });

test.each([
  ["a table without columns", [head, Buffer.from("010000000000000000ffffffff", "hex"), end]],
  ["is not a Raft Lite backup", [content("head", null), end]],
  ["has format 2", [content("head", { format: 2 }), end]],
  ["duplicate header", [head, head, end]],
  ['field "index"', [head, content("end", {})]],
  ["keys cannot be read", [head, nullIn(SEGMENTS.table, "changes"), end]],
  ["keys cannot be read", [head, nullIn(KEYS.table, "key"), end]],
])("a malformed backup with valid checksums is rejected: %s", async (words, contents) => {
  await expect(inspectBackup("file", () => [seal(contents)])).rejects.toThrow(words);
});

test("a session command with an unknown behavior or trailing bytes is rejected", () => {
  const texts = { id: crypto.randomUUID(), name: "", node: "", owner: "", ttl: "" };
  const bytes = encodeSessionCommand({
    type: "create",
    session: { ...texts, ttlMs: 0, lockDelayMs: 0, behavior: "delete" },
  });
  expect(() => decodeSessionCommand(bytes.with(-1, 2))).toThrow("releases its keys or deletes them");
  expect(() => decodeSessionCommand(Uint8Array.of(...bytes, 0))).toThrow("not a command");
});

test.each([
  ["a previous revision below 0", "0101610500"],
  ["a create revision below 0", "010161000100000500"],
  ["a revision above 2^53-1", "ffffffffffffff0f01610000".repeat(2)],
  ["an `extra` field that is not ASCII", "01810861000002c3bc"],
])("`readSegment` rejects a stored segment with %s", (_what, hex) => {
  expect(() => readSegment(Buffer.from(hex, "hex"))).toThrow("revisions are log indexes");
});
