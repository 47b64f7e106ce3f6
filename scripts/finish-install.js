import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";

/**
 * Does the work of the scripts `dependencies` and `prepare`, which `npm ci` skips under `ignore-scripts`: it links the pinned
 * Node and builds the web UI. No script of a dependency runs. Plain JavaScript, because it may run under Node 20.
 *
 * package.json calls this in parentheses. Otherwise sh would remember where it found `node`, and miss the new link.
 * `--optional` is for commands that can run without the devDependencies.
 */

if (process.argv.includes("--optional") && process.features.typescript && !existsSync("node_modules/preact"))
  process.exit(0);
await import("./require-build-tools.js");

const mayBeUnfinished =
  process.env.npm_config_ignore_scripts === "true" ||
  !process.features.typescript ||
  !existsSync("shared/http/page-html.ts");
if (mayBeUnfinished) {
  await import("./pinned-node/install.js");
  const env = { ...process.env, INIT_CWD: process.cwd() };
  if (spawnSync("node scripts/prepare.js", { shell: true, stdio: "inherit", env }).status !== 0)
    process.exit(1);
}
