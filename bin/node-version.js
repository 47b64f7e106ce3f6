// The launcher and npm's scripts cannot use ec2-node/node-version.ts, because an older Node does not load TypeScript.
import { readFileSync } from "node:fs";

/**
 * Returns the line that refuses this Node, or null if it is suitable. Bun and Deno are never refused.
 * @param {boolean} runsSources Whether Node has to run the TypeScript sources.
 */
export function nodeProblem(runsSources) {
  const { node, bun, deno } = process.versions;
  if (bun !== undefined || deno !== undefined) return null;
  const { engines } = JSON.parse(readFileSync(new URL("../package.json", import.meta.url), "utf8"));
  const oldest = engines.node.replace(">=", "");
  const found = node.split(".").map((part) => Number.parseInt(part, 10));
  const difference = oldest
    .split(".")
    .map((/** @type {string} */ part, /** @type {number} */ at) => (found[at] ?? 0) - Number(part))
    .find((/** @type {number} */ one) => one !== 0);
  if (difference < 0) return `raft-lite needs Node ${oldest} or newer (found v${node})`;
  if (!runsSources || process.features.typescript) return null;
  // Some distributions build Node without it.
  return "raft-lite: a checkout needs Node's type stripping, which is missing or switched off: use Node from nodejs.org, without --no-strip-types";
}
