import type { Entry } from "../../shared/client/calls/entry.ts";
import type { Caller, ClientCall } from "../../shared/client/transport/call.ts";
import { perform } from "../../shared/client/transport/perform.ts";
import { RaftLiteError } from "../../shared/errors.ts";
import { plural } from "../../shared/text/plural.ts";
import { fieldsOf, parseJson } from "../../shared/util/json.ts";
import { print } from "../support/terminal/output.ts";
import { guardOf, isMarked } from "./client-keys.ts";
import { exportLines } from "./export-file.ts";
import type { HeldKey } from "./export-spool.ts";
import { ExportSpool } from "./export-spool.ts";
import { listSnapshot } from "./list-snapshot.ts";
import { Output } from "./output.ts";
import { withScratchDatabase } from "./scratch-database.ts";
import { checkSlashPrefix } from "./slash-prefix.ts";
import { storedEntries } from "./stored-keys.ts";

const MAX_NAMED_KEYS = 5;

/** What became of the keys that sessions hold. */
interface Judged {
  readonly removed: number;
  /** The keys whose session the token cannot see. */
  readonly unknown: { readonly count: number; readonly firstKeys: readonly string[] };
}

const NONE_HELD: Judged = { removed: 0, unknown: { count: 0, firstKeys: [] } };

/** Reads the `Behavior` of each session that the token may see, by the session's id. */
const BEHAVIORS_CALL: ClientCall<ReadonlyMap<unknown, unknown>> = {
  message: { method: "GET", target: "/v1/session/list" },
  safety: "read",
  ask: "leader",
  isLong: true,
  read: ({ status, body }) => {
    const rows = status === 200 ? parseJson(body) : null;
    if (!Array.isArray(rows)) return null;
    return { value: new Map(rows.map(fieldsOf).map(({ ID, Behavior }) => [ID, Behavior])) };
  },
};

/**
 * `kv export` of a running cluster. It omits locks and the keys that end with their session, which an import would make
 * permanent. It prints only after all reads, so that a failed read prints nothing, and a slow reader holds up no node.
 */
export function exportKeys(caller: Caller, prefix: string): Promise<void> {
  return withScratchDatabase(async (scratch) => {
    const spool = new ExportSpool(scratch);
    let [listed, marked, held] = [0, 0, 0];
    await listSnapshot(caller, prefix, {
      onStart() {
        spool.clear();
        [listed, marked, held] = [0, 0, 0];
      },
      onEntries(entries) {
        const unmarked = entries.filter((entry) => entry.session === null || !isMarked(entry));
        spool.add(unmarked);
        listed += entries.length;
        marked += entries.length - unmarked.length;
        held += unmarked.filter(({ session }) => session !== null).length;
      },
    });
    checkSlashPrefix(prefix, listed);
    const { removed, unknown } = held === 0 ? NONE_HELD : await removeTemporaryKeys(caller, spool);
    refuseUnknown(unknown);
    reportOmitted(marked + removed);
    await new Output().writeLines(exportLines(spool.texts()));
  });
}

/** Removes the keys that end with their session. */
async function removeTemporaryKeys(caller: Caller, spool: ExportSpool): Promise<Judged> {
  const behaviors = await perform(caller, BEHAVIORS_CALL);
  let removed = 0;
  let count = 0;
  const firstKeys: string[] = [];
  for (const held of spool.heldPages()) {
    const { released, unknown } = await judgeHeldKeys(caller, held, behaviors);
    const kept = new Set([...released, ...unknown]);
    spool.remove(held.filter((one) => !kept.has(one)));
    removed += held.length - kept.size;
    count += unknown.length;
    firstKeys.push(...unknown.slice(0, MAX_NAMED_KEYS - firstKeys.length).map(({ key }) => key));
  }
  return { removed, unknown: { count, firstKeys } };
}

export function reportOmitted(count: number): void {
  if (count === 0) return;
  print(
    [`${plural(count, "key")} omitted: registrations and locks are tied to their sessions`],
    process.stderr,
  );
}

function refuseUnknown({ count, firstKeys }: Judged["unknown"]): void {
  if (count === 0) return;
  const names = firstKeys.map((key) => JSON.stringify(key));
  if (count > names.length) names.push("…");
  throw new RaftLiteError(
    "forbidden",
    `nothing was exported because this token cannot see the session of ${plural(count, "key")} (${names.join(", ")}), ` +
      "which an import might wrongly make permanent; use a token that may read all keys, or a narrower prefix",
  );
}

/** Returns the keys that outlive their session, and those whose session the token cannot see. The rest end with their session. */
async function judgeHeldKeys(
  caller: Caller,
  held: readonly HeldKey[],
  behaviors: ReadonlyMap<unknown, unknown>,
): Promise<{ readonly released: HeldKey[]; readonly unknown: HeldKey[] }> {
  const released = held.filter(({ session }) => behaviors.get(session) === "release");
  const unlisted = held.filter(({ session }) => !behaviors.has(session));
  // A session may also be unlisted because it has ended since the keys were read. Its keys then show what it did.
  const names = unlisted.flatMap(({ key }) => [key, guardOf(key) ?? []].flat());
  const now = new Map<string | null, Entry>();
  for await (const entry of storedEntries(caller, names)) now.set(entry.key, entry);
  const unknown: HeldKey[] = [];
  for (const entry of unlisted) {
    const current = now.get(entry.key);
    const isLock = now.get(guardOf(entry.key))?.session === entry.session;
    if (isLock || current?.createIndex !== entry.createIndex) continue;
    (current.session === entry.session ? unknown : released).push(entry);
  }
  return { released, unknown };
}
