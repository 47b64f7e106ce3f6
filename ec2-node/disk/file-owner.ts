import { accessSync, constants, existsSync, readFileSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { fieldsOf } from "../../shared/util/json.ts";

/**
 * Names the owner of the file, or of the directory above it, if this user lacks the `access` to it. Returns null otherwise,
 * and on Windows. Opens no descriptor of the file, because closing one would drop SQLite's lock.
 */
export function deniedBy(path: string, access: number = constants.R_OK | constants.W_OK): string | null {
  if (process.platform === "win32") return null;
  let existing = resolve(path);
  while (!existsSync(existing) && existing !== dirname(existing)) existing = dirname(existing);
  try {
    accessSync(existing, access | (statSync(existing).isDirectory() ? constants.X_OK : 0));
    return null;
  } catch (error) {
    if (fieldsOf(error).code !== "EACCES") return null;
    const { uid, mode } = statSync(existing);
    return `${existing} belongs to ${userOf(uid)} and has mode ${(mode & 0o777).toString(8).padStart(4, "0")}`;
  }
}

/** Like `deniedBy`, as the end of the message for a failed open. Empty for any error but EACCES. */
export function ownerNote(error: unknown, path: string, access: number = constants.R_OK): string {
  const owner = fieldsOf(error).code === "EACCES" ? deniedBy(path, access) : null;
  return owner === null ? "" : `: ${owner}`;
}

function userOf(uid: number): string {
  try {
    const name = new RegExp(`^([^:\\n]+):[^:\\n]*:${uid}:`, "m").exec(
      readFileSync("/etc/passwd", "utf8"),
    )?.[1];
    return name === undefined ? `uid ${uid}` : `${name} (uid ${uid})`;
  } catch {
    return `uid ${uid}`;
  }
}
