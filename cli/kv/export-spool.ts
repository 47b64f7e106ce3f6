import type { DatabaseSync, StatementSync } from "node:sqlite";
import type { Entry } from "../../shared/client/calls/entry.ts";
import { entriesText } from "./export-file.ts";

const HELD_PAGE_KEYS = 1000;

/** A key that a session holds. */
export interface HeldKey extends Pick<Entry, "key" | "session" | "createIndex"> {
  readonly position: number;
}

/** Holds the text of an export until it is complete. A key with a session has a row of its own, so that it can be removed. */
export class ExportSpool {
  readonly #database: DatabaseSync;
  readonly #add: StatementSync;

  constructor(scratch: DatabaseSync) {
    scratch.exec("CREATE TEMP TABLE texts (position INTEGER PRIMARY KEY, held TEXT, text TEXT)");
    this.#database = scratch;
    this.#add = scratch.prepare("INSERT INTO texts (held, text) VALUES (?, ?)");
  }

  add(entries: readonly Entry[]): void {
    let from = 0;
    const addUpTo = (end: number, held: string | null): void => {
      if (end > from) this.#add.run(held, entriesText(entries.slice(from, end)));
      from = end;
    };
    entries.forEach(({ key, session, createIndex }, at) => {
      if (session === null) return;
      addUpTo(at, null);
      addUpTo(at + 1, JSON.stringify({ key, session, createIndex }));
    });
    addUpTo(entries.length, null);
  }

  remove(keys: readonly HeldKey[]): void {
    const remove = this.#database.prepare("DELETE FROM texts WHERE position = ?");
    for (const { position } of keys) remove.run(position);
  }

  clear(): void {
    this.#database.exec("DELETE FROM texts");
  }

  *texts(): Generator<string, void> {
    for (const { text } of this.#database.prepare("SELECT text FROM texts ORDER BY position").iterate())
      yield text as string;
  }

  /** Yields the keys that sessions hold, in pages. The caller may remove keys between pages. */
  *heldPages(): Generator<HeldKey[], void> {
    const select = this.#database.prepare(
      "SELECT position, held FROM texts WHERE position > ? AND held IS NOT NULL ORDER BY position LIMIT ?",
    );
    for (let after = 0; ;) {
      const rows = select.all(after, HELD_PAGE_KEYS);
      const page = rows.map(({ position, held }): HeldKey => ({ position, ...JSON.parse(held as string) }));
      if (page.length === 0) return;
      yield page;
      after = page.at(-1)!.position;
    }
  }
}
