import { spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { closeSync, constants, fstatSync, openSync } from "node:fs";
import type { Server } from "node:net";
import { createServer } from "node:net";
import { fieldsOf } from "../../shared/util/json.ts";
import { directoryInUse, explainError } from "./data-directory.ts";

/** open(2) on macOS: takes flock(2) with the descriptor. Node has no name for this flag. */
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
 * SQLite's POSIX lock ends when the process closes any descriptor of the database, as every copy does (fcntl(2)). This lock
 * belongs to one descriptor, and ends with that or with the process. It is on the directory's inode and stores nothing, so it
 * holds for every path to the directory, and a copy does not have it.
 */
export function lockDirectory(directory: string, platform = process.platform): () => void {
  // On Windows SQLite's lock belongs to its handle already.
  if (platform === "win32") return () => undefined;
  const undo: (() => void)[] = [];
  const unlock = (): void => {
    for (const step of undo.splice(0).reverse()) step();
  };
  try {
    const fd = platform === "darwin" && deno === undefined ? openLocked(directory) : openSync(directory, "r");
    undo.push(() => closeSync(fd));
    if (deno !== undefined) {
      // Deno does not pass the descriptor to a child, but has flock(2) itself.
      const file = deno.openSync(directory);
      undo.push(() => file.close());
      if (file.tryLockSync?.(true) === false) throw directoryInUse(directory);
    } else if (platform === "linux" && isFlockRefused(fd)) throw directoryInUse(directory);
    const server = platform === "linux" ? bindInode(directory, fd) : null;
    undo.push(() => server?.close());
    return unlock;
  } catch (error) {
    unlock();
    throw explainError(error, directory);
  }
}

function openLocked(directory: string): number {
  try {
    return openSync(directory, constants.O_RDONLY | constants.O_NONBLOCK | O_EXLOCK);
  } catch (error) {
    const { code } = fieldsOf(error);
    if (code === "EAGAIN") throw directoryInUse(directory, error);
    // The file system has no flock(2). SQLite's lock remains.
    if (code === "ENOTSUP" || code === "EOPNOTSUPP") return openSync(directory, "r");
    throw error;
  }
}

/**
 * The second lock on Linux: an abstract socket (unix(7)). flock(2) reaches every container with the volume, but needs a program that
 * an image may lack. The socket needs nothing, but reaches only its network namespace.
 */
function bindInode(directory: string, fd: number): Server | null {
  // The open descriptor keeps the inode's number from being reused, even if the directory is deleted.
  const { dev, ino } = fstatSync(fd, { bigint: true });
  const server = bind(`${dev}:${ino}`);
  if (server !== null) return server;
  // The error's code arrives only in a later tick. So this tries a random name: if that fails too, the process may not
  // use such sockets.
  const probe = bind(randomUUID());
  if (probe === null) return null;
  probe.close();
  throw directoryInUse(directory);
}

/** Node has no flock(2). flock(1) locks the descriptor that it inherits, and the lock stays with ours when the program exits. */
function isFlockRefused(fd: number): boolean {
  try {
    const { status, stderr } = spawnSync("flock", ["-x", "-n", "0"], { stdio: [fd, "ignore", "pipe"] });
    // BusyBox exits with 1 after other errors too, but it prints those.
    return status === 1 && stderr.length === 0;
  } catch {
    // The runtime's permissions forbid child processes.
    return false;
  }
}

/** Listens on an abstract socket. Returns null if the name is in use or such sockets are forbidden. */
function bind(name: string): Server | null {
  const server = createServer((socket) => socket.destroy()).on("error", () => undefined);
  try {
    // Without `exclusive`, the workers of node:cluster would share one socket.
    server.listen({ path: `\0raft-lite:${name}`, exclusive: true }).unref();
  } catch {
    return null;
  }
  return server.listening ? server : null;
}
