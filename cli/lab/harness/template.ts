import { usageError } from "../../../shared/config/usage-error.ts";
import { quoted } from "../../support/terminal/shell-text.ts";

/** The values for a node's command line. */
export interface NodePlace {
  readonly id: string;
  readonly port: number;
  /** The node's data directory. It starts empty, and is kept across restarts. */
  readonly directory: string;
  /** `address`: host and port. */
  readonly peers: readonly { readonly id: string; readonly address: string }[];
}

/** A way to write the list of peers. */
export interface PeerForm {
  readonly placeholder?: string;
  readonly write: (id: string, address: string) => string;
  readonly separator: string;
  /** Whether the format omits the host. */
  readonly isBare?: boolean;
}

const asUrl = (_: string, address: string): string => `http://${address}`;
const asAddress = (_: string, address: string): string => address;
const asPort = (_: string, address: string): string => address.replace(/.*:/, "");

/** The known formats of a peer list, the most common first. */
export const PEER_FORMS: readonly PeerForm[] = [
  { placeholder: "peers", write: asUrl, separator: "," },
  { placeholder: "addresses", write: asAddress, separator: "," },
  { placeholder: "named-peers", write: (id, address) => `${id}=${address}`, separator: "," },
  { write: (id, address) => `${id}:${address}`, separator: "," },
  { write: (id, address) => `${id}=http://${address}`, separator: "," },
  { write: asUrl, separator: " " },
  { write: asAddress, separator: " " },
  { placeholder: "ports", write: asPort, separator: ",", isBare: true },
  { write: asPort, separator: " ", isBare: true },
  { write: (id, address) => `${id}:${asPort(id, address)}`, separator: ",", isBare: true },
  { write: (id, address) => `${id}=${asPort(id, address)}`, separator: ",", isBare: true },
];

export function peerList({ write, separator }: PeerForm, peers: NodePlace["peers"]): string {
  return peers.map(({ id, address }) => write(id, address)).join(separator);
}

/** Returns the peer list format that a `--cmd` template uses, or null if the template has no placeholder for peers. */
export function formOf(template: string): PeerForm | null {
  return PEER_FORMS.find(({ placeholder }) => placeholder && template.includes(`{${placeholder}}`)) ?? null;
}

const PLACEHOLDERS = new Map<string, (place: NodePlace) => string>([
  ["id", ({ id }) => id],
  ["port", ({ port }) => String(port)],
  ["dir", ({ directory }) => quoted(directory)],
]);

const PYTHON = process.platform === "win32" ? "python" : "python3";
export const EXAMPLE_TEMPLATE = `${PYTHON} node.py --id {id} --port {port} --peers {peers}`;

/**
 * Parses `--cmd`. Braces that are not placeholders are left to the shell. `form` overrides the template's peer list format.
 * Throws a usage error for an empty template.
 */
export function readTemplate(template: string, form?: PeerForm): (place: NodePlace) => string {
  if (template.trim() === "")
    throw usageError(`--cmd is empty; pass a command such as "${EXAMPLE_TEMPLATE}"`);
  return (place) =>
    template.replace(/(?<!\$)\{([a-z-]+)\}/g, (whole, name: string) => {
      const named = PEER_FORMS.find(({ placeholder }) => placeholder === name);
      return named ? peerList(form ?? named, place.peers) : (PLACEHOLDERS.get(name)?.(place) ?? whole);
    });
}

/** Returns warnings about placeholders that a template lacks. */
export function templateNotes(template: string): string[] {
  const notes: string[] = [];
  if (!template.includes("{port}"))
    notes.push("The command has no {port}, so a node cannot know which port to listen on.");
  if (formOf(template) === null) notes.push("The command has no {peers}, so a node cannot find its peers.");
  return notes;
}
