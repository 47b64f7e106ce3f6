import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { hasTool } from "./process/find-tool.ts";

/** What tests must know of the machine that they run on. */

/** Windows has no file modes, no signals other than kill and no POSIX shell. Only administrators can create symbolic links. */
export const IS_WINDOWS: boolean = process.platform === "win32";

/** Whether Windows is imitated by Wine. `npm run test:windows` sets the variable. */
export const IS_WINE: boolean = process.env.TEST_WINE === "1";

/** Whether git is installed. A downloaded copy of the sources must work without it. */
export function hasGit(): boolean {
  return hasTool("git", ["--version"]);
}

/** Whether a link to a directory can be made, on Windows as a junction. Some file systems have none. */
export function canLinkDirectories(): boolean {
  const directory = mkdtempSync(join(tmpdir(), "raft-lite-"));
  try {
    symlinkSync(mkdtempSync(join(directory, "target-")), join(directory, "link"), "junction");
    return true;
  } catch {
    return false;
  } finally {
    removeTemporary(directory);
  }
}

/**
 * Removes a test's directory. Errors are ignored on Windows, which cannot delete open files: a failed storage never closes
 * its files.
 */
export function removeTemporary(directory: string): void {
  try {
    rmSync(directory, { recursive: true, force: true, maxRetries: IS_WINDOWS ? 0 : 5 });
  } catch (error) {
    if (!IS_WINDOWS) throw error;
  }
}
