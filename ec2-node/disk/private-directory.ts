import { chmodSync, lstatSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";

const GROUP_AND_OTHERS = 0o077;
const STICKY = 0o1000;

/**
 * Takes away other users' access to a data directory and to its database. SQLite gives a new write-ahead log the mode of the
 * database. The files are closed too because the directory may have to stay open: it may be the root of a volume that belongs
 * to another user, or be shared with other users, as /tmp is. Opens no file, because closing one would drop SQLite's lock.
 */
export function makePrivate(directory: string, database: string): void {
  if (process.platform === "win32") return;
  for (const suffix of ["", "-wal", "-shm", "-journal"]) closeToOthers(database + suffix);
  if (!isShared(directory)) closeToOthers(directory);
}

function isShared(directory: string): boolean {
  const { mode, uid } = statSync(directory);
  const ownerOf = (name: string) => lstatSync(join(directory, name), { throwIfNoEntry: false })?.uid ?? uid;
  return (mode & STICKY) !== 0 || readdirSync(directory).some((name) => ![uid, 0].includes(ownerOf(name)));
}

function closeToOthers(path: string): void {
  try {
    const { mode } = statSync(path);
    if ((mode & GROUP_AND_OTHERS) !== 0) chmodSync(path, mode & 0o7777 & ~GROUP_AND_OTHERS);
  } catch {
    // The file does not exist, belongs to another user, or is on a file system without modes.
  }
}
