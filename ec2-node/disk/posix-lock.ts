import { readdirSync, readFileSync, statSync } from "node:fs";
import { directoryInUse, holderStamp } from "./data-directory.ts";

const FD_INFO = "/proc/self/fdinfo";
const CHECK_INTERVAL_MS = 100;

/**
 * Detects the loss of SQLite's POSIX lock on the database file. The lock matters because it is the only one that keeps
 * other machines out of a directory on NFS, where flock(2) on a directory is local. The process loses it when any code closes a
 * descriptor of that file. Only Linux lets a process see its locks (proc_pid_fdinfo(5)), so elsewhere this class does nothing.
 */
export class PosixLockWatch {
  readonly #directory: string;
  readonly #path: string;
  readonly #stamp: bigint | null;
  /** The path of the fdinfo file in /proc that describes SQLite's file descriptor. */
  #info: string | null = null;
  #timer: NodeJS.Timeout | undefined;
  #checkedAt = 0;

  /** The process must hold the lock, and must have written its pid file. */
  constructor(directory: string, path: string) {
    this.#directory = directory;
    this.#path = path;
    this.#stamp = holderStamp(directory);
  }

  /** Starts polling the lock. Calls `onLost` once, when the lock has been lost. */
  start(onLost: () => void): void {
    this.#info = findLockInfo(this.#path);
    if (this.#info !== null) this.#poll(onLost);
  }

  stop(): void {
    clearTimeout(this.#timer);
  }

  /** Throws `directory-in-use` if another process has opened the directory while the lock was lost. */
  checkAlone(): void {
    if (this.#isLost() && holderStamp(this.#directory) !== this.#stamp) throw directoryInUse(this.#directory);
  }

  /**
   * Like `checkAlone`, but only if the polling timer is overdue. After the event loop was blocked, a write may run before
   * that timer, and would otherwise miss that another process has opened the directory meanwhile.
   */
  checkAloneIfOverdue(): void {
    if (this.#info !== null && performance.now() - this.#checkedAt > CHECK_INTERVAL_MS) this.checkAlone();
  }

  #poll(onLost: () => void): void {
    this.#checkedAt = performance.now();
    this.#timer = setTimeout(() => (this.#isLost() ? onLost() : this.#poll(onLost)), CHECK_INTERVAL_MS);
    this.#timer.unref();
  }

  #isLost(): boolean {
    return this.#info !== null && read(this.#info)?.includes("POSIX") === false;
  }
}

function findLockInfo(path: string): string | null {
  try {
    const lock = new RegExp(`^lock:.* POSIX .*:${statSync(path, { bigint: true }).ino} `, "m");
    const files = readdirSync(FD_INFO).map((fd) => `${FD_INFO}/${fd}`);
    return files.findLast((file) => lock.test(read(file) ?? "")) ?? null;
  } catch {
    return null;
  }
}

/** Reads an fdinfo file. Returns null if its descriptor is closed, or the process has no free descriptor to read the file. */
function read(file: string): string | null {
  try {
    return readFileSync(file, "utf8");
  } catch {
    return null;
  }
}
