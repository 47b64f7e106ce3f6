import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Plugin } from "rolldown";
import { build } from "rolldown";
import { licencesOf } from "./licences.ts";

/**
 * Bundles the command line, because hundreds of modules cost a node time and memory at its start. Each `import()` begins
 * a chunk, so a command loads only its own code. The devDependencies that it imports are bundled with it.
 */

/** Every chunk lies directly in it: cli/package-files.ts depends on that. */
const DIRECTORY = "dist/cli";

/** The modules that are started by their path. */
const ENTRIES = { main: "cli/main.ts", "lock/watchdog-main": "cli/lock/watchdog-main.ts" };

/** The pages are large, and the library holds them already. */
const pagesOfLibrary: Plugin = {
  name: "pages-of-library",
  resolveId: {
    filter: { id: /\/page-html\.ts$/ },
    handler: () => ({ id: "../shared/http/page-html.js", external: "absolute" }),
  },
};

/** Throws for any warning of the bundler, and when a bundled package has no licence file. */
export async function buildCommandLine(): Promise<void> {
  const installed = Object.keys(JSON.parse(readFileSync("package.json", "utf8")).dependencies);
  const { output } = await build({
    input: ENTRIES,
    platform: "node",
    external: (id) => installed.some((name) => id === name || id.startsWith(`${name}/`)),
    // The unused parts of a package can be left out only of its ES modules.
    resolve: { mainFields: ["module", "main"], conditionNames: ["module", "import", "node", "default"] },
    plugins: [pagesOfLibrary],
    onLog(level, log) {
      if (level === "warn") throw new Error(log.message);
    },
    // cli/ec2/account.ts reads an operation's name from its class, and services of AWS have classes of the same name.
    output: { dir: DIRECTORY, format: "esm", chunkFileNames: "[name].js", comments: false, keepNames: true },
  });
  const modules = output.flatMap((file) => (file.type === "chunk" ? file.moduleIds : []));
  writeFileSync(join(DIRECTORY, "THIRD-PARTY-LICENSES"), licencesOf(modules));
}
