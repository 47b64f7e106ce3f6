import { hashText } from "../../shared/raft/encoding.ts";
import { SCENARIOS } from "./scenarios.ts";
import type { UserChoice } from "./simulation.ts";
import type { SimScenario } from "./stage.ts";

/**
 * A position in a simulation, which is encoded in a URL fragment:
 * `t=2350&seed=7&nodes=3&do=900:send::SET%20x%3D5,1200:stop:A&state=…&sum=…`. The time `t` comes first and the checksum
 * `sum` last, so a truncated link is detected. A link without `t`, such as `scenario=figure-8` or `seed=7`, needs no
 * checksum.
 */
export interface SimPosition {
  /** The scripted lesson, or null for free play without a script. */
  readonly scenario: SimScenario | null;
  readonly seed: number;
  readonly nodes: number;
  readonly choices: readonly UserChoice[];
  /** The simulated time to show, or null for the beginning. */
  readonly atMs: number | null;
  /**
   * A digest of the simulation's state at `atMs`. It reveals if another release of the Raft code replays the link to a
   * different state.
   */
  readonly state: string | null;
}

/** The simulated time and the link's length are limited, because opening a link replays the simulation from the start. */
export const MAX_RUN_MS = 600_000;
export const MAX_LINK = 6000;
export const MAX_COMMAND = 40;

const DAMAGED =
  "This link is damaged or incomplete, so it cannot be opened. Make sure that you copied the entire link.";

export function beginning(scenario: SimScenario | null, seed: number, nodes = 3): SimPosition {
  const start = { choices: [], atMs: null, state: null };
  return scenario === null
    ? { ...start, scenario, seed, nodes }
    : { ...start, scenario, seed: scenario.seed ?? 1, nodes: scenario.nodes };
}

export function writeLink({ scenario, seed, nodes, choices, atMs, state }: SimPosition): string {
  const setup = scenario === null ? `seed=${seed}&nodes=${nodes}` : `scenario=${scenario.name}`;
  if (atMs === null) return setup;
  const text = `t=${atMs}&${setup}${choices.length === 0 ? "" : `&do=${choices.map(writeChoice).join(",")}`}&state=${state}`;
  return `${text}&sum=${sumOf(text)}`;
}

function writeChoice(choice: UserChoice): string {
  if (choice.type === "take-over") return `${choice.atMs}:${choice.type}`;
  const target =
    "packet" in choice ? choice.packet : "groups" in choice ? choice.groups.join("-") : choice.node;
  const command = choice.type === "send" ? [escaped(choice.command)] : [];
  return [choice.atMs, choice.type, target, ...command].join(":");
}

/** Shortens a command for a link, and replaces any lone surrogate, which cannot be URL-encoded. */
export function linkable(command: string): string {
  return new TextDecoder("utf-8", { ignoreBOM: true }).decode(
    new TextEncoder().encode(command.slice(0, MAX_COMMAND)),
  );
}

/** URL-encodes a text, including the characters at which mail and chat programs cut a link. */
function escaped(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*~]/g,
    (one) => `%${one.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}

function sumOf(text: string): string {
  return hashText(text).toString(36).slice(-6);
}

/** Parses a link. Returns the position, or an error message. `seed` is the default for a link without a seed. */
export function readLink(link: string, seed: number): SimPosition | string {
  if (link.length > MAX_LINK)
    return `This link is too long: it has ${link.length} characters, and the limit is ${MAX_LINK}.`;
  const pairs = link.split("&").filter((pair) => pair !== "");
  const fields = new Map(pairs.map((pair) => pair.split("=", 2) as [string, string | undefined]));
  if (fields.size === 0) return beginning(SCENARIOS[0]!, seed);
  const isPosition = fields.has("t");
  const known = isPosition
    ? ["t", "scenario", "seed", "nodes", "do", "state", "sum"]
    : ["scenario", "seed", "nodes"];
  if ([...fields].some(([name, value]) => !known.includes(name) || !value)) return DAMAGED;
  if (isPosition && fields.get("sum") !== sumOf(link.slice(0, link.lastIndexOf("&sum=")))) return DAMAGED;
  const name = fields.get("scenario");
  const scenario = SCENARIOS.find((one) => one.name === name) ?? null;
  if (name !== undefined && scenario === null)
    return `This link refers to an unknown scenario: ${name.slice(0, 40)}.`;
  const [ownSeed, nodes, atMs] = [
    wholeIn(fields.get("seed") ?? `${seed}`, 2 ** 32),
    fields.get("nodes") ?? "3",
    wholeIn(fields.get("t") ?? "0", MAX_RUN_MS),
  ];
  const choices = fields.get("do")?.split(",").map(readChoice) ?? [];
  const isInOrder = choices.every(
    (choice, at) => choice !== null && choice.atMs >= (choices[at - 1]?.atMs ?? 0),
  );
  if (ownSeed === null || atMs === null || !["3", "5"].includes(nodes) || !isInOrder) return DAMAGED;
  const start = beginning(scenario, ownSeed, Number(nodes));
  return isPosition
    ? { ...start, atMs, choices: choices as UserChoice[], state: fields.get("state") ?? null }
    : start;
}

function readChoice(text: string): UserChoice | null {
  const [time = "", type, target = "", command = ""] = text.split(":");
  const atMs = wholeIn(time, MAX_RUN_MS);
  if (atMs === null) return null;
  switch (type) {
    case "take-over":
      return { atMs, type };
    case "stop":
    case "start":
    case "cut":
    case "reconnect":
    case "timeout":
      return { atMs, type, node: target };
    case "partition":
      return { atMs, type, groups: target.split("-") };
    case "delay":
    case "drop":
    case "repeat":
      return { atMs, type, packet: Number(target) };
    case "send":
      try {
        return { atMs, type, node: target, command: linkable(decodeURIComponent(command)) };
      } catch {
        return null;
      }
    default:
      return null;
  }
}

function wholeIn(text: string, most: number): number | null {
  return /^\d{1,10}$/.test(text) && Number(text) <= most ? Number(text) : null;
}
