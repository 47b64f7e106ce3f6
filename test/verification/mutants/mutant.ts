import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const root = join(import.meta.dirname, "../../..");

/**
 * A temporary copy of shared/ and worker/ with one bug patched in, together with sim/ and any other requested files.
 * Disposing deletes it.
 */
export interface Mutant extends Disposable {
  /** The root of the copy. Its node_modules links to the repository's. */
  readonly directory: string;
}

/**
 * Applies the patch `name` of this folder to a copy of the sources. `more`: other folders and files to copy. Throws when the
 * patch does not fit: the source has moved on.
 */
export function mutant(name: string, more: readonly string[] = []): Mutant {
  const directory = mkdtempSync(join(tmpdir(), "raft-lite-mutant-"));
  const gone = () => rmSync(directory, { recursive: true, force: true });
  try {
    for (const part of ["shared", "worker", "sim", "package.json", ...more]) {
      cpSync(join(root, part), join(directory, part), { recursive: true });
    }
    symlinkSync(join(root, "node_modules"), join(directory, "node_modules"), "junction");
    const patch = join(import.meta.dirname, `${name}.patch`);
    // Make git ignore any repository that contains the temporary directory.
    const env = { ...process.env, GIT_CEILING_DIRECTORIES: tmpdir(), GIT_DIR: join(directory, "none") };
    execFileSync("git", ["-c", "core.autocrlf=false", "apply", "--whitespace=nowarn", patch], {
      cwd: directory,
      env,
      stdio: "pipe",
    });
  } catch (error) {
    gone();
    throw error;
  }
  return { directory, [Symbol.dispose]: gone };
}
