import { byKeyBytes } from "../../shared/client/calls/key-order.ts";
import { scanPages } from "../../shared/client/calls/scan.ts";
import type { Caller } from "../../shared/client/transport/perform.ts";
import { printable } from "../../shared/text/printable.ts";
import { textTable } from "../support/terminal/text-table.ts";
import type { ReadFlags } from "./actions.ts";
import { Output } from "./output.ts";
import { readRows } from "./read-rows.ts";
import { checkSlashPrefix } from "./slash-prefix.ts";

interface FolderUsage {
  readonly folder: string;
  keys: number;
  /** The lengths of the keys and values. */
  bytes: number;
}

/** `kv du`: prints the size of each folder under `prefix`, largest first. Keys in no such folder are counted under `prefix`. */
export async function printUsage(caller: Caller, prefix: string, { json, stale }: ReadFlags): Promise<void> {
  const folders = new Map<string, FolderUsage>();
  for await (const entries of scanPages((call) => readRows(caller, call), prefix, { stale }))
    for (const { key, value } of entries) {
      // Skip a slash that follows the prefix, so that `app` shows the folders in `app/`.
      const folder = key.slice(0, key.indexOf("/", prefix.length + 1) + 1) || prefix;
      const usage = folders.getOrInsertComputed(folder, () => ({ folder, keys: 0, bytes: 0 }));
      usage.keys++;
      usage.bytes += Buffer.byteLength(key) + value.length;
    }
  checkSlashPrefix(prefix, folders.size);
  const sorted = [...folders.values()].sort((a, b) => b.bytes - a.bytes || byKeyBytes(a.folder, b.folder));
  const rows = sorted.map(({ folder, keys, bytes }) => [
    String(keys),
    String(bytes),
    folder || "(no folder)",
  ]);
  await new Output().writeLines(
    json ? [printable(JSON.stringify(sorted))] : textTable([["keys", "bytes", "folder"], ...rows]),
  );
}
