import { usageError } from "../../../shared/config/usage-error.ts";
import { quoted } from "../../support/shell-text.ts";

/** The values for a node's command line. */
export interface NodePlace {
  readonly id: string;
  readonly port: number;
  /** Empty at first, and kept over the node's restarts. */
  readonly directory: string;
  /** `address`: host and port. */
  readonly peers: readonly { readonly id: string; readonly address: string }[];
}

const PLACEHOLDERS = new Map<string, (place: NodePlace) => string>([
  ["id", ({ id }) => id],
  ["port", ({ port }) => String(port)],
  ["peers", ({ peers }) => peers.map(({ address }) => `http://${address}`).join(",")],
  ["addresses", ({ peers }) => peers.map(({ address }) => address).join(",")],
  ["named-peers", ({ peers }) => peers.map(({ id, address }) => `${id}=${address}`).join(",")],
  ["dir", ({ directory }) => quoted(directory)],
]);

const PYTHON = process.platform === "win32" ? "python" : "python3";
export const EXAMPLE_TEMPLATE = `${PYTHON} node.py --id {id} --port {port} --peers {peers}`;

/** Reads `--cmd`. Other braces than those of the placeholders are the shell's. Throws a usage error for an empty one. */
export function readTemplate(template: string): (place: NodePlace) => string {
  if (template.trim() === "") throw usageError(`--cmd is empty: write e.g. "${EXAMPLE_TEMPLATE}"`);
  return (place) =>
    template.replace(
      /(?<!\$)\{([a-z-]+)\}/g,
      (whole, name: string) => PLACEHOLDERS.get(name)?.(place) ?? whole,
    );
}

/** What a template seems to lack, as sentences. */
export function templateNotes(template: string): string[] {
  const notes: string[] = [];
  if (!template.includes("{port}"))
    notes.push("The command has no {port}, so a node cannot know where the lab asks it.");
  if (!/\{(peers|addresses|named-peers)\}/.test(template))
    notes.push("The command has no {peers}, so a node cannot know where the others are.");
  return notes;
}
