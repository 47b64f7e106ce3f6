import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, rmSync } from "node:fs";

/**
 * npm runs this after every change of node_modules, and before `prepare`. It makes the pinned Node the `node` of all scripts,
 * or leaves the user's own if the pinned one does not run here. Plain JavaScript, because it may run under Node 20.
 */

const { optionalDependencies } = JSON.parse(readFileSync(new URL("package.json", import.meta.url), "utf8"));
const isWindows = process.platform === "win32";
const binaryOf = (/** @type {string} */ name) => `node_modules/${name}/bin/node${isWindows ? ".exe" : ""}`;
const installed = Object.keys(optionalDependencies).find((name) => existsSync(binaryOf(name)));
/** On Windows npm writes three shims in place of a link. */
const links = ["node", "node.cmd", "node.ps1"].map((name) => `node_modules/.bin/${name}`);

if (installed !== undefined) {
  const succeeds = (/** @type {string[]} */ ...args) => spawnSync(binaryOf(installed), args).status === 0;
  const npm = (/** @type {string[]} */ ...args) => {
    const line = [process.env.npm_execpath, ...args, "--ignore-scripts"];
    if (spawnSync(binaryOf(installed), line, { stdio: ["ignore", "ignore", "inherit"] }).status !== 0)
      process.exit(1);
  };
  // npm 10 deletes the link when it skips the Nodes of other platforms, whose command has the same name (npm/cli#4362).
  const link = () => links.some(existsSync) || npm("rebuild", installed);
  if (succeeds("--version")) {
    // First, because an install replaces a package whose link is missing, and Windows cannot delete a running program.
    link();
    // npm skips an optional package whose `engines` exclude npm's own Node. Before Node 20.19 and 22.12, those are the
    // binaries of the bundler and the parser.
    if (!succeeds("--eval", "require('rolldown')")) {
      npm("install", "--no-save", "--no-audit", "--include=dev");
      link();
    }
  } else {
    for (const path of [...links, `node_modules/${installed}`])
      rmSync(path, { recursive: true, force: true });
  }
}
