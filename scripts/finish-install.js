import { existsSync } from "node:fs";
import { nodeProblem } from "../bin/node-version.js";

/**
 * Builds the web UI in place of the script `prepare`, which `npm ci` skips under `ignore-scripts`. No script of a dependency
 * runs. `--optional` is for commands that can run without the devDependencies.
 */

if (process.argv.includes("--optional") && nodeProblem(true) === null && !existsSync("node_modules/preact"))
  process.exit(0);
await import("./require-build-tools.js");

if (process.env.npm_config_ignore_scripts === "true" || !existsSync("shared/http/page-html.ts"))
  await import("./build-page.ts");
