import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pageHtml } from "./page-html.ts";

/**
 * `npm run build:page`: builds the cluster page and the simulator page into one module, which the Node host and the Durable
 * Object host import. The module is not checked in.
 */

const file = join(import.meta.dirname, "../shared/http/page-html.ts");
const text = `/** Made of page/ by scripts/build-page.ts. */
export const PAGE_HTML: string = ${JSON.stringify(await pageHtml("cluster"))};
export const SIM_HTML: string = ${JSON.stringify(await pageHtml("sim"))};
`;
// Write only if the text has changed, so that a node that starts meanwhile does not read a partial file.
if (!existsSync(file) || readFileSync(file, "utf8") !== text) writeFileSync(file, text);
