import type { Command } from "commander";
import { bareName } from "../../../shared/protocol/stray-guard.ts";
import { warn } from "../../../shared/text/warn.ts";
import { editDistance } from "./edit-distance.ts";
import { variableText } from "./variables.ts";

/** The environment variables of a node that have no corresponding flag. */
const NODE_VARIABLES = ["RAFT_SECRET", "RAFT_CHAOS"];
/** Words that users often add to or omit from a variable's name, either after RAFT or at the end. */
const OPTIONAL_WORDS = /(?<=^raft)(lite|node)+|(ms|list|urls?|path|dir|directory)$/g;
/** For a variable name of at least this length, two wrong letters still count as a typo. Shorter names allow one. */
const LONG_NAME = 11;

/**
 * Warns about each environment variable that looks like a misspelling of a variable that the command reads. Values are not
 * shown, because they may be secrets.
 */
export function warnOfMisspeltVariables(command: Command): void {
  const known = variablesOf(command);
  if (known.includes("RAFT_ID")) known.push(...NODE_VARIABLES);
  for (const name of Object.keys(process.env)) {
    const isRead = known.includes(process.platform === "win32" ? name.toUpperCase() : name);
    // Skip names that do not begin with R. DRAFT_ID and KRAFT_PORT, for example, look like typos of RAFT_ID and RAFT_PORT,
    // but belong to other programs.
    if (isRead || !/^[\W_]*r/i.test(name) || variableText(name) === undefined) continue;
    const meant = nearest(name, known) ?? nearest(name.replace(/_FILE$/i, ""), known);
    if (meant !== undefined) warn(`environment variable ${name} is not recognized; did you mean ${meant}?`);
  }
}

function variablesOf({ options, parent }: Command): string[] {
  return [...options.flatMap(({ envVar }) => envVar ?? []), ...(parent ? variablesOf(parent) : [])];
}

function nearest(name: string, known: readonly string[]): string | undefined {
  const mistakes = (one: string): number =>
    Math.min(typingMistakes(bareName(name), bareName(one)), typingMistakes(stem(name), stem(one)));
  return known
    .filter((one) => mistakes(one) <= (stem(one).length < LONG_NAME ? 1 : 2))
    .sort((a, b) => mistakes(a) - mistakes(b))[0];
}

function stem(name: string): string {
  return bareName(name).replace(OPTIONAL_WORDS, "");
}

/** Returns the edit distance, counting two swapped letters as one mistake. */
function typingMistakes(typed: string, meant: string): number {
  const distance = editDistance(typed, meant);
  return distance === 2 && [...typed].sort().join() === [...meant].sort().join() ? 1 : distance;
}
