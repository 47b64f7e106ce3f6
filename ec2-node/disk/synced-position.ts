import { closeSync, constants, openSync, readFileSync, write } from "node:fs";
import type { DatabaseSync } from "node:sqlite";
import { promisify } from "node:util";
import { crc32 } from "../../shared/util/crc32.ts";
import { fieldsOf } from "../../shared/util/json.ts";

/**
 * SQLite cannot tell a shortened or missing write-ahead log from one that was never written. So a running node records how
 * far its database is durable in a second file, off the path of writes.
 *
 * The record is never ahead of the disk. One that is old, torn or of another database proves nothing, and is ignored. So it
 * does no harm if a write of the file fails.
 */

/** Appended to the database's name, so that a command for `raft.sqlite*` moves or deletes this file too. */
const SYNCED_SUFFIX = "-synced";
/** Every record has this length, and so overwrites the one before in place. */
const RECORD_BYTES = 256;

/** The parts of a position, most significant first. Every transaction leaves the position as it is, or raises it. */
const ORDER = ["boot", "term", "hasVoted", "truncations", "lastIndex"] as const;

type Position = { readonly storeId: string } & Readonly<Record<(typeof ORDER)[number], number>>;

const HAS_LOG = "SELECT count(*) AS n FROM sqlite_schema WHERE name IN ('meta', 'hard_state', 'entries')";
/** Compaction removes only applied entries, so the applied index stands in for them. */
const POSITION = `SELECT
  (SELECT value FROM meta WHERE key = 'storeId') AS storeId,
  (SELECT value FROM meta WHERE key = 'boot') AS boot,
  (SELECT term FROM hard_state) AS term,
  (SELECT voted_for IS NOT NULL FROM hard_state) AS hasVoted,
  coalesce((SELECT value FROM meta WHERE key = 'truncations'), 0) AS truncations,
  max(coalesce((SELECT max(idx) FROM entries), 0), (SELECT value FROM meta WHERE key = 'applied')) AS lastIndex`;

/** Returns the database's position, or null if it has no log. */
export function positionOf(database: DatabaseSync): Position | null {
  return database.prepare(HAS_LOG).get()?.n === 3 ? (database.prepare(POSITION).get() as Position) : null;
}

/** Returns the position that was recorded for the database at `path`, or null if there is no intact record. */
export function recordedPosition(path: string): Position | null {
  let text: string;
  try {
    text = readFileSync(path + SYNCED_SUFFIX, "latin1");
  } catch (error) {
    if (fieldsOf(error).code === "ENOENT") return null;
    throw error;
  }
  const [json = ""] = text.split(" ", 1);
  return text === recordOf(json) ? (JSON.parse(json) as Position) : null;
}

/** Describes what a database at the position `found` has lost, or returns null if it has reached the position `synced`. */
export function findLostWrites(synced: Position, found: Position | null): string | null {
  if (found === null) return `its log had reached entry ${synced.lastIndex}, and is now gone`;
  if (found.storeId !== synced.storeId) return null;
  const part = ORDER.find((name) => found[name] !== synced[name]);
  if (part === undefined || found[part] > synced[part]) return null;
  return found.lastIndex < synced.lastIndex
    ? `its log had reached entry ${synced.lastIndex}, and now ends at entry ${found.lastIndex}`
    : `it lacks its last changes of term ${synced.term}`;
}

function recordOf(json: string): string {
  return `${`${json} ${crc32(Buffer.from(json, "latin1"), 0)}`.padEnd(RECORD_BYTES - 1)}\n`;
}

/** Writes the records of the database at one path. The file stays open, so a deleted file is not created again. */
export class SyncedPositionFile {
  readonly #fd: number;
  #record = "";
  #writing: Promise<unknown> | null = null;

  constructor(path: string) {
    // O_DSYNC is undefined on Windows, and then adds nothing. A power failure can leave an older record there.
    const { O_WRONLY, O_CREAT, O_DSYNC } = constants;
    this.#fd = openSync(path + SYNCED_SUFFIX, O_WRONLY | O_CREAT | O_DSYNC, 0o600);
  }

  /** Records `position` once `sync` has made it durable. Does nothing while the previous record is still being written. */
  record(position: Position, sync: () => Promise<void>): void {
    const record = recordOf(JSON.stringify(position));
    if (record === this.#record || this.#writing !== null) return;
    this.#writing = sync()
      .then(() => promisify(write)(this.#fd, record, 0, "latin1"))
      .then(
        () => (this.#record = record),
        // The next call tries again. A failed sync is reported by the storage's next use.
        () => undefined,
      )
      .finally(() => (this.#writing = null));
  }

  async close(): Promise<void> {
    await this.#writing;
    closeSync(this.#fd);
  }
}
