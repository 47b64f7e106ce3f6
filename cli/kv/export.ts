import type { Entry } from "../../shared/client/calls/entry.ts";
import { listCall } from "../../shared/client/calls/reads.ts";
import type { Caller, ClientCall } from "../../shared/client/transport/perform.ts";
import { perform } from "../../shared/client/transport/perform.ts";
import { plural } from "../../shared/text/plural.ts";
import { fieldsOf, parseJson } from "../../shared/util/json.ts";
import { print, tell } from "../support/terminal/output.ts";
import { guardOf, isMarked } from "./client-keys.ts";
import { exportLines, sizeWarning } from "./export-file.ts";
import { Output } from "./output.ts";
import { checkSlashPrefix } from "./slash-prefix.ts";
import { storedEntries } from "./stored-keys.ts";

const MAX_NAMED_KEYS = 5;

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

/** `kv export` of a running cluster. It omits locks and the keys that end with their session, which an import would make permanent. */
export async function exportKeys(caller: Caller, prefix: string): Promise<void> {
  const { rows } = await perform(caller, { ...listCall(prefix), isLong: true });
  checkSlashPrefix(prefix, rows.length);
  const held = rows.filter((row) => row.session !== null && !isMarked(row));
  const { released, unknown } = await judgeHeldKeys(caller, held);
  const kept = new Set([...released, ...unknown]);
  const entries = rows.filter((row) => row.session === null || kept.has(row));
  reportOmitted(rows.length - entries.length);
  reportUnknown(unknown);
  const warning = sizeWarning(entries);
  if (warning !== null) tell(warning);
  await new Output().writeLines(exportLines(entries));
}

export function reportOmitted(count: number): void {
  if (count === 0) return;
  print(
    [`${plural(count, "key")} omitted: registrations and locks are tied to their sessions`],
    process.stderr,
  );
}

function reportUnknown(entries: readonly Entry[]): void {
  if (entries.length === 0) return;
  const names = entries.slice(0, MAX_NAMED_KEYS).map(({ key }) => JSON.stringify(key));
  if (entries.length > MAX_NAMED_KEYS) names.push("…");
  tell(
    `${plural(entries.length, "key")} kept whose session this token cannot see (${names.join(", ")}). ` +
      "An import makes such keys permanent; to omit those that their session deletes, use a token that may read all keys",
  );
}

/** Returns the keys that outlive their session, and those whose session the token cannot see. The rest end with their session. */
async function judgeHeldKeys(
  caller: Caller,
  held: readonly Entry[],
): Promise<{ readonly released: Entry[]; readonly unknown: Entry[] }> {
  if (held.length === 0) return { released: [], unknown: [] };
  const behaviors = await perform(caller, BEHAVIORS_CALL);
  const released = held.filter(({ session }) => behaviors.get(session) === "release");
  const unlisted = held.filter(({ session }) => !behaviors.has(session));
  // A session may also be unlisted because it has ended since the keys were read. Its keys then show what it did.
  const names = unlisted.flatMap(({ key }) => [key, guardOf(key) ?? []].flat());
  const now = new Map<string | null, Entry>();
  for await (const entry of storedEntries(caller, names)) now.set(entry.key, entry);
  const unknown: Entry[] = [];
  for (const entry of unlisted) {
    const current = now.get(entry.key);
    const isLock = now.get(guardOf(entry.key))?.session === entry.session;
    if (isLock || current?.createIndex !== entry.createIndex) continue;
    (current.session === entry.session ? unknown : released).push(entry);
  }
  return { released, unknown };
}
