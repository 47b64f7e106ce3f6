// This module must load on an older Node, so it imports nothing and uses no recent syntax.

/** The version in `engines`, which a bundled program cannot read from package.json. A test keeps the two the same. */
export const OLDEST_NODE = "26.6";

/** Compares versions such as 26.6 and 26.15.1, for `sort`. */
export function compareVersions(a: string, b: string): number {
  const rank = (version: string): number => {
    const [major = 0, minor = 0, patch = 0] = version.split(".").map((part) => Number.parseInt(part, 10));
    return (major * 1000 + minor) * 1000 + patch;
  };
  return rank(a) - rank(b);
}

/**
 * Returns the line that refuses this Node, or null if it is new enough. Bun and Deno are never refused: the version of Node
 * that they report says nothing about their features. bin/node-version.js does the same for the command.
 */
export function nodeVersionProblem(): string | null {
  const { node, bun, deno } = process.versions;
  if (bun !== undefined || deno !== undefined || compareVersions(node, OLDEST_NODE) >= 0) return null;
  return `raft-lite needs Node ${OLDEST_NODE} or newer (found v${node})`;
}
