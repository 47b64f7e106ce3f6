import type { DatabaseSync } from "node:sqlite";

/** To give back so many pages takes about a millisecond: each is replaced by one from the end of the file. */
const PAGES_PER_PART = 64;
/** Free space that always stays: enough for the log of a node with little data until it is shortened the next time. */
export const DEFAULT_KEPT_FREE_BYTES = 32 << 20;

/** `PRAGMA auto_vacuum`: free pages can be given back at any time. */
const INCREMENTAL = 2;

type Pages = { readonly pages: number; readonly free: number; readonly bytes: number };

/**
 * Makes the database's file smaller when much of it is free. SQLite itself only uses free pages again.
 *
 * Data comes and goes even if its amount stays the same, above all in the log between two rounds of shortening it. So as much
 * stays free as is used, or the file would be made smaller and larger all the time.
 *
 * The returned function gives back some of the pages that are too many, in the caller's transaction. It returns whether there
 * are more of them.
 */
export function pageShrinker(database: DatabaseSync, keptBytes: number): () => boolean {
  if (database.prepare("PRAGMA auto_vacuum").get()?.auto_vacuum !== INCREMENTAL) return () => false;
  const count = database.prepare(
    `SELECT page_count AS pages, freelist_count AS free, page_size AS bytes
    FROM pragma_page_count, pragma_freelist_count, pragma_page_size`,
  );
  return () => {
    const { pages, free, bytes } = count.get() as Pages;
    const tooMany = Math.floor(free - Math.max(pages - free, keptBytes / bytes));
    if (tooMany <= 0) return false;
    database.exec(`PRAGMA incremental_vacuum(${Math.min(tooMany, PAGES_PER_PART)})`);
    return tooMany > PAGES_PER_PART;
  };
}
