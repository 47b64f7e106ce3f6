import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pageParts } from "./page-html.ts";

/**
 * `npm run build:page`: builds the cluster page and the simulator page into one module, which the Node host and the Durable
 * Object host import. The module is not checked in.
 */

const file = join(import.meta.dirname, "../shared/http/page-html.ts");
const [cluster, sim] = [await pageParts("cluster"), await pageParts("sim")];
const shared = cluster.filter((part) => sim.includes(part));
const nameOf = (part: string): string => `SHARED_${shared.indexOf(part)}`;
const joined = (parts: readonly string[]): string =>
  `/* @__PURE__ */ [${parts.map((part) => (shared.includes(part) ? nameOf(part) : JSON.stringify(part)))}].join("")`;
const text = `/** Made of page/ by scripts/build-page.ts. */
${shared.map((part) => `const ${nameOf(part)} = ${JSON.stringify(part)};`).join("\n")}
export const PAGE_HTML: string = ${joined(cluster)};
export const SIM_HTML: string = ${joined(sim)};
`;
// Write only if the text has changed, so that a node that starts meanwhile does not read a partial file.
if (!existsSync(file) || readFileSync(file, "utf8") !== text) writeFileSync(file, text);
