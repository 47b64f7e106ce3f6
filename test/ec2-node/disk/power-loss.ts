import { fstatSync, mkdirSync, readSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import type { FileSyncs, SyncedFile } from "../../../ec2-node/disk/write-ahead-log.ts";

interface Version {
  readonly number: number;
  readonly content: Uint8Array;
}

/** The kernel writes data, and tracks it as dirty or clean, in pages of this size. */
const PAGE_BYTES = 4096;

/** A page that a failed sync did not write. The kernel marks it clean, and writes it only when it changes again. */
interface LostPage {
  readonly shown: Uint8Array;
  readonly stored: Uint8Array;
}

interface RecordedFile {
  /** Null until the current process has passed the file to this disk. */
  readonly file: SyncedFile | null;
  /** The content that a read returns. In contrast, `durable` is on the disk, and `later` gets there with the next sync. */
  shown: Uint8Array;
  /** The pages that a failed sync did not write, by page number. */
  readonly lost: Map<number, LostPage>;
  /** The content that the file's last completed sync made durable. */
  durable: Version;
  /** The contents observed since that sync, oldest first. */
  later: Version[];
}

export interface PowerLossOptions {
  /** Resolves when a sync may finish. The test's order of events decides that, never a timer. */
  readonly hold?: (file: SyncedFile) => Promise<void>;
  /** Selects syncs that report success but do nothing, to simulate a missing sync. `now` is true for a blocking sync. */
  readonly lies?: (file: SyncedFile, now: boolean) => boolean;
  /** Selects syncs that fail. Nothing since the last successful sync reaches the disk. */
  readonly fails?: () => boolean;
  /** Selects files for which `rewrite` does nothing, to simulate a missing rewrite. */
  readonly trusts?: ((file: SyncedFile) => boolean) | undefined;
}

/**
 * A fake disk for a NodeStorage. It tracks what each completed sync made durable and what was written since, and produces
 * the files that a power failure could leave. Nothing is really synced.
 */
export class PowerLossDisk implements FileSyncs {
  /** By file name. */
  readonly #files = new Map<string, RecordedFile>();
  readonly #options: PowerLossOptions;
  #versions = 0;

  constructor(options: PowerLossOptions = {}) {
    this.#options = options;
  }

  async fdatasync(file: SyncedFile): Promise<void> {
    const recorded = this.#look(file);
    // A sync makes durable only what the file held when the sync began.
    const began = newestOf(recorded);
    const lies = this.#options.lies?.(file, false) ?? false;
    await this.#options.hold?.(file);
    this.#failIfDue();
    if (!lies) finish(recorded, began);
  }

  fdatasyncNow(file: SyncedFile): void {
    const recorded = this.#look(file);
    this.#failIfDue();
    if (!(this.#options.lies?.(file, true) ?? false)) finish(recorded, newestOf(recorded));
  }

  rewrite(file: SyncedFile, length: number): void {
    const { lost } = this.#look(file);
    if (this.#options.trusts?.(file) === true) return;
    for (const page of lost.keys()) if (page * PAGE_BYTES < length) lost.delete(page);
    this.#look(file);
  }

  /** Records the files' current contents. A crash may leave blocks from any recorded version. */
  observe(): void {
    for (const { file } of this.#files.values()) if (file !== null) this.#look(file);
  }

  /**
   * Writes into `directory` the files that a power failure could leave now. Each file's size, and each of its blocks of
   * `blockBytes`, comes from a random version since its last sync.
   */
  crashInto(directory: string, random: () => number, blockBytes: 4096 | 512): void {
    this.observe();
    mkdirSync(directory, { recursive: true });
    // Draw how likely each block is to be up to date, from never to always.
    const newest = [0, 0.1, 0.5, 0.9, 0.99, 1][Math.floor(random() * 6)]!;
    for (const [name, { durable, later }] of this.#files) {
      const versions = [durable, ...later];
      const choose = (): Uint8Array => {
        const index = random() < newest ? versions.length - 1 : Math.floor(random() * versions.length);
        return versions[index]!.content;
      };
      const image = new Uint8Array(choose().length);
      for (let at = 0; at < image.length; at += blockBytes) {
        const block = choose().subarray(at, at + blockBytes);
        image.set(block.subarray(0, image.length - at), at);
      }
      writeFileSync(join(directory, name), image);
    }
  }

  /**
   * Simulates killing the process but not the machine. `directory` gets the files as they are in the page cache, and the
   * returned disk still knows which parts are durable.
   *
   * Lost database pages that are in the WAL are never read, so they are filled with garbage. That reveals when they are
   * written again, even with the same content. The first page is kept, because it is read directly.
   */
  killInto(directory: string): PowerLossDisk {
    this.observe();
    mkdirSync(directory, { recursive: true });
    const disk = new PowerLossDisk(this.#options);
    disk.#versions = this.#versions;
    for (const [name, recorded] of this.#files) {
      const shown = Uint8Array.from(recorded.shown);
      const lost = new Map(recorded.lost);
      for (const [page, { stored }] of name.endsWith("-wal") ? [] : lost) {
        if (page > 0) lost.set(page, { shown: pageOf(shown, page).fill(0xaa).slice(), stored });
      }
      writeFileSync(join(directory, name), shown);
      disk.#files.set(name, { ...recorded, file: null, shown, lost, later: [...recorded.later] });
    }
    return disk;
  }

  #look(file: SyncedFile): RecordedFile {
    // Read through the open descriptor: closing a second descriptor would drop the process's lock on the database.
    const content = new Uint8Array(fstatSync(file.fd).size);
    readSync(file.fd, content, 0, content.length, 0);
    const name = basename(file.path);
    const known = this.#files.get(name);
    // An unknown file was made and synced by SQLite itself; on a failing disk none of its content is there.
    const isThere = this.#options.fails?.() !== true;
    const durable = known?.durable ?? { number: 0, content: isThere ? content : new Uint8Array(0) };
    const recorded: RecordedFile =
      known?.file === file
        ? known
        : { file, shown: content, lost: known?.lost ?? new Map(), durable, later: known?.later ?? [] };
    this.#files.set(name, recorded);
    recorded.shown = content;
    this.#note(recorded, givenToDisk(recorded));
    return recorded;
  }

  #note(recorded: RecordedFile, content: Uint8Array): void {
    if (Buffer.compare(newestOf(recorded).content, content) === 0) return;
    this.#versions++;
    recorded.later.push({ number: this.#versions, content });
  }

  #failIfDue(): void {
    if (this.#options.fails?.() !== true) return;
    this.observe();
    for (const recorded of this.#files.values()) this.#lose(recorded);
    throw Object.assign(new Error("EIO: i/o error, fdatasync"), { code: "EIO" });
  }

  #lose(recorded: RecordedFile): void {
    const { shown, durable, lost } = recorded;
    for (let page = 0; page * PAGE_BYTES < shown.length; page++) {
      const stored = pageOf(durable.content, page);
      if (Buffer.compare(stored, pageOf(shown, page)) !== 0)
        lost.set(page, { shown: pageOf(shown, page), stored });
    }
    recorded.later = [];
    this.#note(recorded, givenToDisk(recorded));
  }
}

function pageOf(content: Uint8Array, page: number): Uint8Array {
  return content.subarray(page * PAGE_BYTES, (page + 1) * PAGE_BYTES);
}

/**
 * Returns the content that a sync would store: the file without the changes in its lost pages, up to the last page that
 * exists on disk.
 */
function givenToDisk({ shown, lost }: RecordedFile): Uint8Array {
  const content = Uint8Array.from(shown);
  let end = shown.length;
  for (const [page, { shown: then, stored }] of [...lost].sort(([a], [b]) => b - a)) {
    const first = page * PAGE_BYTES;
    if (Buffer.compare(pageOf(shown, page), then) !== 0) {
      lost.delete(page);
      continue;
    }
    pageOf(content, page).fill(0).set(stored);
    if (end <= first + PAGE_BYTES) end = first + stored.length;
  }
  return content.subarray(0, end);
}

function newestOf({ durable, later }: Pick<RecordedFile, "durable" | "later">): Version {
  return later.at(-1) ?? durable;
}

function finish(recorded: RecordedFile, certain: Version): void {
  if (certain.number <= recorded.durable.number) return;
  recorded.durable = certain;
  recorded.later = recorded.later.filter((version) => version.number > certain.number);
}
