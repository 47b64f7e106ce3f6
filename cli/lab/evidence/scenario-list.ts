import { usageError } from "../../../shared/config/usage-error.ts";

/** Maps each scenario's name to its title. A scenario's number is its position in this list, from 1, wherever the nodes run. */
export const TITLES = {
  election: "Normal election",
  replication: "Replication",
  "leader-failure": "Leader failure",
  "follower-failure": "Follower failure",
  reads: "Reads",
  "partitioned-follower": "Partitioned follower",
  "partitioned-leader": "Partitioned leader",
  "two-candidates": "Two candidates in one term",
  "old-log": "A candidate with an old log",
  restart: "Restart of all nodes",
  "vote-rules": "The rules of voting",
  "log-rules": "The rules of the log",
} as const;

export type ScenarioName = keyof typeof TITLES;

export const SCENARIO_NAMES: readonly ScenarioName[] = Object.keys(TITLES) as ScenarioName[];

/** The scenarios in which one node runs, and the lab plays its peers. They exist only for a tested program. */
const SOLO_SCENARIOS = ["vote-rules", "log-rules"] as const;

export type SoloScenarioName = (typeof SOLO_SCENARIOS)[number];

export function isSolo(name: ScenarioName): name is SoloScenarioName {
  return SOLO_SCENARIOS.some((solo) => solo === name);
}

/**
 * Parses `--scenarios`: comma-separated names, titles, numbers and ranges. A leading minus excludes an item. A list with
 * only exclusions starts from all scenarios. Returns the names in the lab's order. Throws a usage error.
 */
export function readScenarioList(list: string): ScenarioName[] {
  // Also split at spaces, because PowerShell replaces the commas of an unquoted list with spaces.
  const items = list
    .split(",")
    .flatMap((item) => (byName(item.replace(/^\s*-/, "")) ? item.trim() : item.split(/\s+/)))
    .filter((item) => item !== "");
  const added = items.filter((item) => !item.startsWith("-")).flatMap(readItem);
  const removed = items.filter((item) => item.startsWith("-")).flatMap((item) => readItem(item.slice(1)));
  const chosen = SCENARIO_NAMES.filter(
    (name) => (added.length === 0 || added.includes(name)) && !removed.includes(name),
  );
  if (items.length === 0 || chosen.length === 0) throw listError("does not select any scenario");
  return chosen;
}

function readItem(item: string): readonly ScenarioName[] {
  const name = byName(item);
  if (name !== undefined) return [name];
  const [, first, last = first] = /^(\d+)(?:[-–](\d+))?$/.exec(item) ?? [];
  const [from, to] = [Number(first), Number(last)];
  if (from >= 1 && from <= to && to <= SCENARIO_NAMES.length) return SCENARIO_NAMES.slice(from - 1, to);
  throw listError(`contains an unknown scenario ${JSON.stringify(item)}`);
}

function byName(item: string): ScenarioName | undefined {
  const plain = (text: string) => text.toLowerCase().replace(/[\s_-]/g, "");
  return SCENARIO_NAMES.find((name) => [name, TITLES[name]].map(plain).includes(plain(item)));
}

function listError(problem: string): Error {
  const known = SCENARIO_NAMES.map((name, at) => `${at + 1} ${name}`).join(", ");
  return usageError(
    `--scenarios ${problem}; pass a list such as 1-8 or election,replication. Available scenarios: ${known}`,
  );
}

/** The scenarios that need no replication. If only these are chosen, the lab sends no write. */
export const ELECTION_SCENARIOS: readonly ScenarioName[] = [
  "election",
  "leader-failure",
  "partitioned-follower",
  "two-candidates",
  "vote-rules",
];
