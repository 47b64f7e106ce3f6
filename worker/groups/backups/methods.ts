import { usageError } from "../../../shared/config/usage-error.ts";
import { httpError } from "../../../shared/http/http-error.ts";
import { optionsProblem } from "../../../shared/util/known-options.ts";
import { encodeImport, exportObject } from "../export-import.ts";
import { checkGroupName } from "../group-name.ts";
import type { GroupTarget } from "../handle.ts";
import type { BackupBucket, GroupBackup } from "./bucket.ts";
import { parseKey } from "./bucket.ts";
import { restoreObject } from "./restore.ts";

/** The backup to restore. */
export type RestoreSource =
  | {
      /** The last one before this time, not counting undo copies: a Date, milliseconds since the epoch, or ISO 8601 with a zone. */
      readonly before: Date | number | string;
      readonly key?: undefined;
    }
  | {
      /** The key of any backup or undo copy of this group. */
      readonly key: string;
      readonly before?: undefined;
    };

export interface RestoreResult {
  /** The key of the restored backup. */
  readonly from: string;
  /** The key under which the replaced state was saved, or null if the group had none. */
  readonly undo: string | null;
}

/**
 * The methods of the `backups` option, without which they reject with `wrong-usage`. No route leads to them, and they do not
 * call `authorize`. If R2 keeps failing, they reject with `backup-failed` 503.
 */
export interface RaftObjectBackups {
  /** Backs up a group now, and resolves with the key. Rejects with `no-group` 404 if the group has no stored state. */
  backUp(name: string): Promise<string>;
  /** Lists a group's backups and undo copies, oldest first. */
  backups(name: string): Promise<GroupBackup[]>;
  /**
   * Saves the group's state as an undo copy, and replaces it with a backup. Every acknowledged command is in that copy, or is
   * applied after the restore. Meanwhile commands wait for up to 5 s, and reads go on.
   *
   * Rejects with `no-backup` 404, `restore-conflict` 409 or an error of `import`. Nothing has changed then,
   * unless `details.outcome` is "unknown". In that case, `details.undo` has the undo copy's key.
   */
  restore(name: string, source: RestoreSource): Promise<RestoreResult>;
  /** Yields the name of every group that has a backup, including deleted groups. */
  backedUp(): AsyncIterable<string>;
}

/** Without a zone, `Date.parse` would use the machine's, which differs between `wrangler dev` and Cloudflare. */
const ZONED_TIME = /^\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d)$/;

export function createBackupMethods(
  configured: BackupBucket | undefined,
  targetOf: (name: string) => GroupTarget,
): RaftObjectBackups {
  function bucketFor(method: string): BackupBucket {
    if (configured !== undefined) return configured;
    throw usageError(`${method} requires an option such as backups: { bucket: "COPIES" }`);
  }
  return {
    async backUp(name) {
      const bucket = bucketFor("backUp");
      const key = await bucket.save(name, await exportObject(targetOf(checkGroupName(name))), Date.now());
      await bucket.prune(name);
      return key;
    },
    backups: async (name) => await bucketFor("backups").list(checkGroupName(name)),
    async restore(name, source) {
      const bucket = bucketFor("restore");
      const target = targetOf(checkGroupName(name));
      const from = await findKey(bucket, name, source);
      const encoded = encodeImport((await bucket.load(from)) ?? refuseMissing(`there is no backup ${from}`));
      return { from, undo: await restoreObject(target, bucket, encoded) };
    },
    async *backedUp() {
      yield* bucketFor("backedUp").names();
    },
  };
}

async function findKey(bucket: BackupBucket, name: string, source: RestoreSource): Promise<string> {
  const problem = optionsProblem("restore", source, { before: true, key: true });
  if (problem !== null) throw usageError(problem);
  const { before, key } = source;
  if ((before === undefined) === (key === undefined))
    throw usageError("restore requires either { before } or { key }");
  if (key !== undefined) {
    if (typeof key !== "string") throw usageError("key must be a string, as backups(name) returns it");
    const owner = parseKey(key)?.name ?? refuseMissing(`there is no backup ${key.slice(0, 500)}`);
    if (owner === name) return key;
    throw usageError(`${key} is a backup of another group: to copy it to "${name}", pass its text to import`);
  }
  const limit = timeOf(before);
  const found = (await bucket.list(name)).findLast(({ time, isUndo }) => !isUndo && time < limit);
  return found?.key ?? refuseMissing(`"${name}" has no backup before ${limit.toISOString()}`);
}

function timeOf(before: unknown): Date {
  const isTime =
    typeof before === "string"
      ? ZONED_TIME.test(before)
      : before instanceof Date || typeof before === "number";
  const time = new Date(isTime ? (before as Date) : Number.NaN);
  if (!Number.isNaN(time.getTime())) return time;
  throw usageError(
    'before must be a Date, milliseconds since the epoch, or a time such as "2027-01-04T09:00Z"',
  );
}

function refuseMissing(message: string): never {
  throw httpError(404, "no-backup", message, { outcome: "none" });
}
