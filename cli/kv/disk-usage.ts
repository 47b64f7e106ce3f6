import type { DatabaseSync } from "node:sqlite";
import { scanPages } from "../../shared/client/calls/scan.ts";
import type { Caller } from "../../shared/client/transport/call.ts";
import { printable } from "../../shared/text/printable.ts";
import type { ReadFlags } from "./actions.ts";
import { Output } from "./output.ts";
import { readRows } from "./read-rows.ts";
import { withScratchDatabase } from "./scratch-database.ts";
import { checkSlashPrefix } from "./slash-prefix.ts";

interface FolderUsage {
  readonly folder: string;
  keys: number;
  /** The lengths of the keys and values. */
  bytes: number;
}

/**
 * `kv du`: prints the size of each folder under `prefix`, largest first. Keys in no such folder are counted under `prefix`.
 * There may be as many folders as keys, so they are sorted in a scratch database.
 */
export function printUsage(caller: Caller, prefix: string, { json, stale }: ReadFlags): Promise<void> {
  return withScratchDatabase(async (scratch) => {
    scratch.exec(
      "CREATE TEMP TABLE folders (position INTEGER PRIMARY KEY, keys INTEGER, bytes INTEGER, json TEXT)",
    );
    const insert = scratch.prepare("INSERT INTO folders VALUES (?, ?, ?, ?)");
    let count = 0;
    for await (const usage of foldersUnder(caller, prefix, stale)) {
      count++;
      // The position breaks ties by byte order, in which the prefix is first.
      insert.run(usage.folder === prefix ? 0 : count, usage.keys, usage.bytes, JSON.stringify(usage));
    }
    checkSlashPrefix(prefix, count);
    await (json ? new Output().writeAll(jsonParts(scratch)) : new Output().writeLines(tableLines(scratch)));
  });
}

/** Yields the folders in byte order, and then the prefix itself. The keys of a folder are adjacent in a scan. */
async function* foldersUnder(
  caller: Caller,
  prefix: string,
  stale: ReadFlags["stale"],
): AsyncGenerator<FolderUsage, void> {
  const loose: FolderUsage = { folder: prefix, keys: 0, bytes: 0 };
  let current: FolderUsage | undefined;
  for await (const entries of scanPages((call) => readRows(caller, call), prefix, { stale }))
    for (const { key, value } of entries) {
      // Skip a slash that follows the prefix, so that `app` shows the folders in `app/`.
      const folder = key.slice(0, key.indexOf("/", prefix.length + 1) + 1);
      if (folder !== "" && folder !== current?.folder) {
        if (current) yield current;
        current = { folder, keys: 0, bytes: 0 };
      }
      const usage = folder === "" ? loose : current!;
      usage.keys++;
      usage.bytes += Buffer.byteLength(key) + value.length;
    }
  if (current) yield current;
  if (loose.keys > 0) yield loose;
}

function* largestFirst(scratch: DatabaseSync): Generator<string, void> {
  for (const { json } of scratch.prepare("SELECT json FROM folders ORDER BY bytes DESC, position").iterate())
    yield json as string;
}

function* jsonParts(scratch: DatabaseSync): Generator<string, void> {
  yield "[";
  yield* largestFirst(scratch).map((json, at) => (at === 0 ? "" : ",") + printable(json));
  yield "]\n";
}

function* tableLines(scratch: DatabaseSync): Generator<string, void> {
  const most = scratch.prepare("SELECT max(keys) AS keys, max(bytes) AS bytes FROM folders").get()!;
  const cell = (column: "keys" | "bytes", value: string | number): string =>
    String(value).padEnd(Math.max(column.length, String(most[column] ?? 0).length));
  yield `${cell("keys", "keys")}  ${cell("bytes", "bytes")}  folder`;
  for (const json of largestFirst(scratch)) {
    const { folder, keys, bytes } = JSON.parse(json) as FolderUsage;
    yield `${cell("keys", keys)}  ${cell("bytes", bytes)}  ${printable(folder || "(no folder)")}`;
  }
}
