import { isDeepStrictEqual } from "node:util";
import type { Entry } from "../../shared/client/calls/entry.ts";
import { byKeyBytes } from "../../shared/client/calls/key-order.ts";
import type { ScanOptions } from "../../shared/client/calls/scan.ts";
import { scanPages } from "../../shared/client/calls/scan.ts";
import type { Caller } from "../../shared/client/transport/call.ts";
import { perform } from "../../shared/client/transport/perform.ts";
import { plural } from "../../shared/text/plural.ts";
import { printable } from "../../shared/text/printable.ts";
import { endUnmet, print } from "../support/terminal/output.ts";
import { isDotKey } from "./calls.ts";
import type { Member } from "./check-members.ts";
import { CANNOT_COMPARE, identifyMembers } from "./check-members.ts";
import { Output } from "./output.ts";
import { checkSlashPrefix } from "./slash-prefix.ts";

const MAX_REPORTED = 100;
/** The fields of an entry, by their names in the HTTP API. */
const FIELDS = {
  Value: "value",
  Flags: "exactFlags",
  CreateIndex: "createIndex",
  Session: "session",
  LockIndex: "lockIndex",
  ExpiresAt: "expiresAt",
} as const;

/** One member's entry for a key, or undefined if the key is absent there. */
type Row = Entry | undefined;

export interface Comparison {
  readonly memberIds: readonly string[];
  readonly keyCount: number;
  /** A line for each key that differs, in byte order. The comparison stops once there are more than `MAX_REPORTED`. */
  readonly differences: readonly string[];
}

/** `raft-lite kv check`. */
export async function checkKeys(caller: Caller, prefix: string): Promise<void> {
  const { memberIds, keyCount, differences } = await compareMembers(caller, prefix);
  checkSlashPrefix(prefix, keyCount);
  const members = memberIds.join(", ");
  await new Output().writeLines(differences.slice(0, MAX_REPORTED));
  if (differences.length === 0)
    print([`${plural(keyCount, "key")} compared on ${members}: no differences`], process.stderr);
  else if (differences.length > MAX_REPORTED)
    endUnmet(
      `${members} differ in more than ${plural(MAX_REPORTED, "key")}; the first ${MAX_REPORTED} are listed`,
    );
  else endUnmet(`${members} differ in ${differences.length} of ${plural(keyCount, "key")}`);
}

/**
 * Compares the keys under `prefix` on the members at the caller's URLs, while writes continue. It holds one page per member.
 * Throws if it cannot tell whether the members agree.
 * @internal for tests
 */
export async function compareMembers(caller: Caller, prefix: string): Promise<Comparison> {
  const members = await identifyMembers(caller, prefix);
  const rowAt = async (member: Member, key: string): Promise<Row> => {
    // Read a page, as the scan does, because a member's lists may be wrong while its gets are right. A URL's path cannot
    // carry a dot key, so that page runs backwards from just after the key.
    const page = isDotKey(key)
      ? scanAt(caller, member, prefix, { limit: 1, after: `${key}\0`, reverse: true })
      : scanAt(caller, member, key, { limit: 1 });
    const { value: row } = await page.next();
    return row?.key === key ? row : undefined;
  };
  const differences: string[] = [];
  let keyCount = 0;
  for await (const { key, rows } of merge(members.map((member) => scanAt(caller, member, prefix, {})))) {
    keyCount++;
    if (rows.slice(1).every((row) => isSame(row, rows[0]))) continue;
    const holders = members.filter((_, at) => rows[at] !== undefined);
    const confirmed = await confirm(members, holders, (member) => rowAt(member, key));
    if (confirmed === null) continue;
    const indexes = members.map(({ id }, at) => `${id}=${confirmed[at]?.modifyIndex ?? "absent"}`);
    differences.push(`${printable(key)}\t${printable(indexes.join(" "))}${fieldNote(confirmed)}`);
    if (differences.length > MAX_REPORTED) break;
  }
  await identifyMembers(caller, prefix, members);
  return { memberIds: members.map(({ id }) => id), keyCount, differences };
}

/** Scans one member without failover. A follower serves a linearizable read from its own state, once it has caught up. */
async function* scanAt(
  caller: Caller,
  { node }: Member,
  prefix: string,
  options: ScanOptions,
): AsyncGenerator<Entry, undefined> {
  const pinned = { ask: node, isLong: true, failure: CANNOT_COMPARE };
  const pages = scanPages(
    async (call) => (await perform(caller, { ...call, ...pinned })).rows,
    prefix,
    options,
  );
  for await (const entries of pages) yield* entries;
}

/** Yields every key of the scans in byte order, with each scan's row. */
async function* merge(
  scans: readonly AsyncGenerator<Entry, undefined>[],
): AsyncGenerator<{ key: string; rows: readonly Row[] }, void> {
  let heads = await Promise.all(scans.map(async (scan) => (await scan.next()).value));
  for (;;) {
    const [key] = heads.flatMap((head) => head?.key ?? []).sort(byKeyBytes);
    if (key === undefined) return;
    yield { key, rows: heads.map((head) => (head?.key === key ? head : undefined)) };
    heads = await Promise.all(
      heads.map(async (head, at) => (head?.key === key ? (await scans[at]!.next()).value : head)),
    );
  }
}

/**
 * Returns the members' rows for a key if no write can explain their difference, and otherwise null. It reads the key at a
 * member that has it, then at the others, then at the first again. The outer reads must find the key: if it is absent both
 * times, it may have been created and deleted in between.
 */
async function confirm(
  members: readonly Member[],
  holders: readonly Member[],
  read: (member: Member) => Promise<Row>,
): Promise<readonly Row[] | null> {
  for (const holder of holders) {
    const before = await read(holder);
    if (before === undefined) continue;
    const rows = await Promise.all(
      members.map(async (member) => (member === holder ? before : read(member))),
    );
    if (rows.every((row) => isSame(row, before))) return null;
    const after = await read(holder);
    // An index never repeats, so an unchanged CreateIndex proves that the key existed all along.
    if (after?.createIndex !== before.createIndex) continue;
    return rows.every((row) => isBetween(row, before, after)) ? null : rows;
  }
  return null;
}

/** Whether `row` can be a version of the key from `before` to `after`. This also judges a key that is written constantly. */
function isBetween(row: Row, before: Entry, after: Entry): boolean {
  if (row?.createIndex !== before.createIndex) return false;
  const isInside = before.modifyIndex < row.modifyIndex && row.modifyIndex < after.modifyIndex;
  return isInside || isSame(row, before) || isSame(row, after);
}

/** Names the fields that differ between rows with the same ModifyIndex, which would otherwise look alike. */
function fieldNote(rows: readonly Row[]): string {
  const present = rows.filter((row) => row !== undefined);
  const differs = (field: keyof Entry): boolean =>
    present.some((a) =>
      present.some((b) => a.modifyIndex === b.modifyIndex && !isDeepStrictEqual(a[field], b[field])),
    );
  const names = Object.entries(FIELDS).flatMap(([name, field]) => (differs(field) ? name : []));
  return names.length === 0 ? "" : `\tdiffers in ${names.join(", ")}`;
}

function isSame(a: Row, b: Row): boolean {
  // The exact flags are a private field, which a deep comparison does not see.
  return isDeepStrictEqual(a, b) && a?.exactFlags === b?.exactFlags;
}
