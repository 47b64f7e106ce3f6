import { writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { pageHtml } from "./page-html.ts";

/** `npm run build:sim [-- FILE]`: the simulator as one file that runs from disk. */

const file = resolve(process.argv[2] ?? "raft-sim.html");
const html = await pageHtml("sim");
try {
  writeFileSync(file, html);
  console.log(`Wrote ${file} (${Math.round(html.length / 1000)} kB). Open it in a browser.`);
} catch (error) {
  console.error(`cannot write ${file} (${(error as NodeJS.ErrnoException).code})`);
  process.exitCode = 1;
}
