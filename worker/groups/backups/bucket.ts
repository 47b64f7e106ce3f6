import { usageError } from "../../../shared/config/usage-error.ts";
import { messageOf, RaftLiteError } from "../../../shared/errors.ts";
import { percentDecoded } from "../../../shared/http/percent-decoded.ts";
import { printable } from "../../../shared/text/printable.ts";
import type { KnownOptions } from "../../../shared/util/known-options.ts";
import { optionsProblem } from "../../../shared/util/known-options.ts";
import { badConfiguration } from "../../config/config.ts";
import type { PlatformBucket } from "../../platform/platform-types.ts";
import { withTimeout } from "../../platform/with-timeout.ts";
import { BACKUP_EVERY_MS, R2_PAUSES_MS, R2_TIMEOUT_MS } from "../defaults.ts";

/** The `backups` option of `createRaftGroups`. */
export interface BackupOptions {
  /** The name of an R2 binding. Give each set of groups its own bucket. */
  readonly bucket: string;
  /** Every change is in a backup within this time, and a group makes at most one scheduled backup in it. Default: an hour. */
  readonly everyMs?: number | undefined;
  /**
   * After a backup, the group deletes those that are not needed to restore a time within this period. That never includes its
   * newest backup. Default: nothing is deleted.
   */
  readonly keepMs?: number | undefined;
}

/** One backup of a group. */
export interface GroupBackup {
  /** Its key in the bucket. The object there is the group's export. */
  readonly key: string;
  readonly time: Date;
  /** Whether it holds a state that a restore has replaced. */
  readonly isUndo: boolean;
}

const OPTIONS: KnownOptions<BackupOptions> = { bucket: true, everyMs: true, keepMs: true };

/** The percent-encoded name, the time in ISO 8601, and a suffix for undo copies. */
const KEY = /^([^/]+)\/(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z)(\/undo)?$/;

/**
 * R2's temporary errors, whose code ends the message (developers.cloudflare.com/r2/api/error-codes): InternalError,
 * ServiceUnavailable, ClientDisconnect and TooManyRequests. Users also report the code 0. A lost connection has no code.
 */
const TEMPORARY = /\((?:10001|10043|10054|10058|0)\)|Network connection lost/;
const MAX_DELETED_KEYS = 1000;

/** The backups of a set of groups in R2. Methods reject with `bad-configuration`, or with `backup-failed` if R2 keeps failing. */
export class BackupBucket {
  readonly everyMs: number;
  readonly #keepMs: number | undefined;
  readonly #env: object;
  readonly #binding: string;

  /** Throws `wrong-usage` for invalid options. */
  constructor(env: object, options: BackupOptions) {
    const problem = optionsProblem("backups", options, OPTIONS);
    if (problem !== null) throw usageError(problem);
    const { bucket, everyMs = BACKUP_EVERY_MS, keepMs } = options;
    if (typeof bucket !== "string" || bucket === "")
      throw usageError('backups.bucket must be the name of an R2 binding, such as "COPIES"');
    for (const [name, ms] of Object.entries({ everyMs, keepMs }))
      if (ms !== undefined && !(Number.isFinite(ms) && ms > 0))
        throw usageError(`backups.${name} must be a positive number of milliseconds`);
    this.everyMs = everyMs;
    this.#keepMs = keepMs;
    this.#env = env;
    this.#binding = bucket;
  }

  /** Stores an export that was read at `time`, and returns its key. */
  async save(name: string, exported: string | Uint8Array, time: number, isUndo = false): Promise<string> {
    const key = `${encodeURIComponent(name)}/${new Date(time).toISOString()}${isUndo ? "/undo" : ""}`;
    await this.#call(`store ${key}`, (bucket) => bucket.put(key, exported));
    return key;
  }

  /** Returns the export under `key`, or undefined. */
  load(key: string): Promise<string | undefined> {
    return this.#call(`read ${key}`, async (bucket) => await (await bucket.get(key))?.text());
  }

  /** Returns a group's backups, oldest first. */
  async list(name: string): Promise<GroupBackup[]> {
    const found: GroupBackup[] = [];
    for await (const { key, time, isUndo } of this.#entries(`${encodeURIComponent(name)}/`))
      found.push({ key, time, isUndo });
    return found;
  }

  async *names(): AsyncGenerator<string, void> {
    let last: string | undefined;
    for await (const { name } of this.#entries("")) {
      if (name !== last) yield name;
      last = name;
    }
  }

  /** Applies `keepMs` to a group. A failure is only logged, because the next backup tries again. */
  async prune(name: string): Promise<void> {
    if (this.#keepMs === undefined) return;
    const cutoff = Date.now() - this.#keepMs;
    try {
      const old = (await this.list(name)).filter(({ time }) => time.getTime() < cutoff);
      // The last of them holds the state at the cutoff. After a long idle time, it is the only backup from before a bad change.
      const kept = old.findLast(({ isUndo }) => !isUndo);
      const keys = old.filter((backup) => backup !== kept).map(({ key }) => key);
      for (let at = 0; at < keys.length; at += MAX_DELETED_KEYS)
        await this.#call("delete old backups", (bucket) =>
          bucket.delete(keys.slice(at, at + MAX_DELETED_KEYS)),
        );
    } catch (error) {
      console.warn(printable(`raft-lite: the old backups of "${name}" were kept: ${messageOf(error)}`));
    }
  }

  async *#entries(prefix: string): AsyncGenerator<GroupBackup & { readonly name: string }, void> {
    for (let options: { prefix: string; cursor?: string } = { prefix }; ;) {
      const page = await this.#call("list the backups", (bucket) => bucket.list(options));
      yield* page.objects.flatMap(({ key }) => parseKey(key) ?? []);
      if (!page.truncated) return;
      options = { prefix, cursor: page.cursor };
    }
  }

  async #call<Result>(what: string, call: (bucket: PlatformBucket) => Promise<Result>): Promise<Result> {
    const bucket = Reflect.get(this.#env, this.#binding) as PlatformBucket | undefined;
    // A KV namespace has the same four methods, and is told apart by one of its own.
    if (typeof bucket !== "object" || typeof bucket?.put !== "function" || "getWithMetadata" in bucket)
      throw badConfiguration(`backups.bucket is "${this.#binding}": add that binding to r2_buckets`);
    for (let failures = 0; ; failures++) {
      try {
        const done = await withTimeout(R2_TIMEOUT_MS, Promise.all([call(bucket)]));
        if (done === undefined) throw new Error(`no response within ${R2_TIMEOUT_MS / 1000} s`);
        return done[0];
      } catch (cause) {
        const pauseMs = TEMPORARY.test(messageOf(cause)) ? R2_PAUSES_MS[failures] : undefined;
        if (pauseMs === undefined) {
          const message = `R2 failed to ${what}: ${messageOf(cause)}`;
          throw new RaftLiteError("backup-failed", message, {
            status: 503,
            details: { outcome: "none" },
            cause,
          });
        }
        await new Promise((resolve) => setTimeout(resolve, pauseMs));
      }
    }
  }
}

/** Returns null for a key that is not a backup's. */
export function parseKey(key: string): (GroupBackup & { readonly name: string }) | null {
  const [, encoded = "", written = "", undo] = KEY.exec(key) ?? [];
  const name = percentDecoded(encoded);
  const time = new Date(written);
  return name && !Number.isNaN(time.getTime()) ? { name, key, time, isUndo: undo !== undefined } : null;
}
