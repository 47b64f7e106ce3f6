import { spawnSync } from "node:child_process";

/** `npm run docs:api`: writes the API reference of all entry points to api-reference/, as typedoc.json configures it. */

/**
 * TypeDoc needs the compiler API of TypeScript 6, which is not the version that this project uses. So both tools are
 * installed in npm's cache instead of the checkout.
 */
const TOOLS: readonly string[] = ["typedoc@0.28.20", "typescript@6.0.3"];

const packages = TOOLS.map((tool) => `--package=${tool}`).join(" ");
const { status } = spawnSync(`npm exec --yes ${packages} -- typedoc`, { shell: true, stdio: "inherit" });
process.exitCode = status ?? 1;
