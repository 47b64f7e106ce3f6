import type { BigIntStats } from "node:fs";
import { fstatSync, statSync } from "node:fs";
import { dirname } from "node:path";

/** A file must look deleted in this many checks in a row. A network file system may briefly fail to find a name. */
const CHECKS_IN_A_ROW = 3;

/** The descriptors of open files, by their real paths. */
type OpenFiles = () => readonly (readonly [path: string, fd: number])[];

/**
 * Detects that an open file was deleted or replaced. Writes and syncs of such a file still succeed, but its data is gone
 * when the process ends. A directory that was moved as a whole keeps its data, and does not count.
 */
export class DeletedFileWatch {
  readonly #files: OpenFiles;
  readonly #directory: BigIntStats | undefined;
  /** False on a file system that gives a path another inode number than its descriptor. */
  readonly #hasInodes: boolean;
  #suspicions = 0;

  constructor(files: OpenFiles) {
    this.#files = files;
    this.#directory = find(dirname(files()[0]![0]));
    this.#hasInodes = files().every(([path, fd]) => find(path)?.ino === fstatSync(fd, { bigint: true }).ino);
  }

  /** Once true, it stays true. */
  get isDeleted(): boolean {
    return this.#suspicions >= CHECKS_IN_A_ROW;
  }

  check(): void {
    if (this.isDeleted) return;
    try {
      this.#suspicions = this.#files().some(([path, fd]) => this.#isGone(path, fd))
        ? this.#suspicions + 1
        : 0;
    } catch {
      // An error such as EIO or EACCES does not show whether the file exists.
    }
  }

  #isGone(path: string, fd: number): boolean {
    const open = fstatSync(fd, { bigint: true });
    const named = find(path);
    if (named !== undefined) return this.#hasInodes && named.ino !== open.ino;
    // NFS and FUSE keep a deleted file under a hidden name while it is open. It then has a link, and its directory stays.
    return open.nlink === 0n || find(dirname(path))?.ino === this.#directory?.ino;
  }
}

function find(path: string): BigIntStats | undefined {
  return statSync(path, { bigint: true, throwIfNoEntry: false });
}
