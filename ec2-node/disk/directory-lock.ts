import { spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { closeSync, constants, fstatSync, openSync } from "node:fs";
import type { Server } from "node:net";
import { createServer } from "node:net";
import { fieldsOf } from "../../shared/util/json.ts";
import { directoryInUse, explainError } from "./data-directory.ts";

/** The macOS flag that makes open(2) also take an exclusive flock(2) lock. Node has no constant for this flag. */
const O_EXLOCK = 0x20;

/** What this file uses of `Deno.FsFile`. */
interface DenoFile {
  tryLockSync?(exclusive: boolean): boolean;
  close(): void;
}
const deno = (globalThis as { Deno?: { openSync(path: string): DenoFile } }).Deno;

/**
 * Locks an existing directory, and returns the function that unlocks it. Throws `directory-in-use`.
 *
 * SQLite's POSIX lock is not enough: it is released when the process closes any descriptor of the database, for example
 * after copying the file (fcntl(2)). The directory lock is released only when its own descriptor is closed or the process
 * ends. It is on the directory's inode and stores nothing, so it applies to every path to the directory, and a copy of the
 * directory is not locked.
 */
export function lockDirectory(directory: string, platform = process.platform): () => void {
  // Windows needs no directory lock, because SQLite's lock there is tied to SQLite's own file handle.
  if (platform === "win32") return () => undefined;
  const locks = new DisposableStack();
  try {
    const fd = platform === "darwin" && deno === undefined ? openLocked(directory) : openSync(directory, "r");
    locks.defer(() => closeSync(fd));
    if (deno !== undefined) {
      // Use Deno's built-in flock(2), because Deno does not pass the descriptor to a child process such as flock(1).
      const file = deno.openSync(directory);
      locks.defer(() => file.close());
      if (file.tryLockSync?.(true) === false) throw directoryInUse(directory);
    } else if (platform === "linux" && isFlockRefused(fd)) throw directoryInUse(directory);
    const server = platform === "linux" ? bindInode(directory, fd) : null;
    locks.defer(() => server?.close());
    return () => locks.dispose();
  } catch (error) {
    locks.dispose();
    throw explainError(error, directory);
  }
}

function openLocked(directory: string): number {
  try {
    return openSync(directory, constants.O_RDONLY | constants.O_NONBLOCK | O_EXLOCK);
  } catch (error) {
    const { code } = fieldsOf(error);
    if (code === "EAGAIN") throw directoryInUse(directory, error);
    // If the file system has no flock(2), open the directory without a lock. SQLite's own lock still applies.
    if (code === "ENOTSUP" || code === "EOPNOTSUPP") return openSync(directory, "r");
    throw error;
  }
}

/**
 * Takes a second lock on Linux, by binding an abstract socket (unix(7)) named after the directory's inode. Neither lock is
 * enough alone. flock(2) works across all containers that share the volume, but needs a program that an image may lack. The
 * socket needs no program, but works only within one network namespace.
 */
function bindInode(directory: string, fd: number): Server | null {
  // Device and inode number identify the directory for as long as the lock is held: `fd` stays open, so no new directory can
  // get that number, even if this one is deleted.
  const { dev, ino } = fstatSync(fd, { bigint: true });
  const server = bind(`${dev}:${ino}`);
  if (server !== null) return server;
  // The bind has failed, either because the lock is held or because abstract sockets are forbidden. The error code would
  // tell which, but arrives only in a later tick. So try a random name: if that fails too, the sockets are forbidden.
  const probe = bind(randomUUID());
  if (probe === null) return null;
  probe.close();
  throw directoryInUse(directory);
}

/**
 * Tries to lock `fd`, and returns true if the lock is already held. Node has no flock(2), so the program flock(1) locks the
 * inherited descriptor. The lock stays on `fd` after the program exits.
 */
function isFlockRefused(fd: number): boolean {
  try {
    const { status, stderr } = spawnSync("flock", ["-x", "-n", "0"], { stdio: [fd, "ignore", "pipe"] });
    // Status 1 means "already locked" only if stderr is empty, because BusyBox also exits with 1 after printing other
    // errors.
    return status === 1 && stderr.length === 0;
  } catch {
    // `spawnSync` throws if the runtime's permissions forbid child processes. Continue without the flock(2) lock.
    return false;
  }
}

/** Listens on an abstract socket. Returns null if the name is in use or such sockets are forbidden. */
function bind(name: string): Server | null {
  const server = createServer((socket) => socket.destroy()).on("error", () => undefined);
  try {
    // Without `exclusive`, the workers of node:cluster would share one socket, so each of them would appear to get the lock.
    server.listen({ path: `\0raft-lite:${name}`, exclusive: true }).unref();
  } catch {
    return null;
  }
  return server.listening ? server : null;
}
