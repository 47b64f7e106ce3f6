import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { CHECKOUT } from "../../test/support/process/sandbox.ts";
import { CACHE } from "./cache.ts";
import { installPackage, isCheckout } from "./install-package.ts";

/** Whether `source` is a commit, a checkout or an installed package. */
export function isSource(source: string): boolean {
  return isCheckout(source) || commitOf(source) !== null;
}

/** Returns the folder of the installed package for `source`, a commit or a path. Builds and installs the package if necessary. */
export function packageOf(source: string): string {
  if (!isCheckout(source)) return packageOfCommit(commitOf(source)!);
  if (!existsSync(join(source, "cli/main.ts"))) return resolve(source);
  const isUnchanged = resolve(source) === resolve(CHECKOUT) && git("status", "--porcelain") === "";
  return isUnchanged ? packageOf(commitOf("HEAD")!) : install(source, tmpdir()).folder;
}

/** The package of a commit is built once, and kept. */
function packageOfCommit(commit: string): string {
  const kept = join(CACHE, commit);
  if (!existsSync(kept)) {
    mkdirSync(CACHE, { recursive: true });
    const { project } = install(commit, CACHE);
    // Another run may have built the same package meanwhile.
    if (!existsSync(kept)) renameSync(project, kept);
  }
  return join(kept, "node_modules/raft-lite");
}

/** Installs into a new directory below `parent`, which is removed when this process ends. */
function install(source: string, parent: string): { project: string; folder: string } {
  console.error(`packing and installing ${source}`);
  const project = mkdtempSync(join(parent, "raft-lite-package-"));
  process.on("exit", () => rmSync(project, { recursive: true, force: true }));
  return { project, folder: installPackage(source, project).folder };
}

export function commitOf(name: string): string | null {
  return git("rev-parse", "--verify", "--quiet", "--end-of-options", `${name}^{commit}`);
}

/** Runs git and returns its output, or null if the command failed. */
function git(...args: readonly string[]): string | null {
  const { status, stdout } = spawnSync("git", args, { cwd: CHECKOUT, encoding: "utf8" });
  return status === 0 ? stdout.trim() : null;
}
