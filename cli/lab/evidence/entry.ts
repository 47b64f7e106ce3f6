import { parseJson } from "../../../shared/util/json.ts";

export interface LabEntry {
  readonly term: number | null;
  readonly cmd: string;
}

/** A value at any depth of an entry. `name` is its field, or "" in an array. */
interface EntryPart {
  readonly name: string;
  readonly value: unknown;
}

const NO_COMMAND = "(no command)";
/** Matches the lab's commands in each spelling. Their values are whole numbers. */
const COMMAND_TEXT = /\bSET\s+\w+[\s=]+\d+\b/i;
/** Matches fields that describe an entry, and are no part of its command. Some of them differ between nodes. */
const BOOKKEEPING =
  /term$|index$|^(idx|seq|ts$|(uu)?id$|status$)|[a-z](_id|_at)$|time|date$|commit|applied|^acks?$|no_?op/;

/** Reads a log entry of any shape. A command that it cannot find, such as an encoded one, is returned as the entry's values. */
export function readEntry(entry: unknown): LabEntry {
  const parts = partsOf(entry);
  return {
    term: termOf(entry, parts),
    cmd: commandText(parts) ?? keyAndValue(parts) ?? (valuesText(parts) || NO_COMMAND),
  };
}

/** Lists an entry and all values in it, the outermost first. A string that holds JSON is opened too. */
function partsOf(entry: unknown): EntryPart[] {
  const partOf = (name: string, value: unknown): EntryPart => ({
    name: name.replace(/(?<=[a-z])(?=[A-Z])/g, "_").toLowerCase(),
    value: typeof value === "string" && /^\s*[[{]/.test(value) ? (parseJson(value) ?? value) : value,
  });
  const parts = [partOf("", entry)];
  for (const { value } of parts) {
    if (typeof value !== "object" || value === null) continue;
    for (const [name, inner] of Object.entries(value))
      parts.push(partOf(Array.isArray(value) ? "" : name, inner));
  }
  return parts;
}

function termOf(entry: unknown, parts: readonly EntryPart[]): number | null {
  const named = parts.find(({ name }) => name === "term");
  if (named !== undefined || !Array.isArray(entry)) return whole(named?.value);
  // Of two leading numbers either may be the index, and a wrong term would produce false evidence.
  return entry.length > 1 && whole(entry[1]) === null ? whole(entry[0]) : null;
}

/** Takes the shortest text with a command, because a longer one may be one node's remark on it. */
function commandText(parts: readonly EntryPart[]): string | undefined {
  return parts
    .flatMap(({ value }) => (typeof value === "string" && COMMAND_TEXT.test(value) ? value : []))
    .sort((a, b) => a.length - b.length)[0];
}

function keyAndValue(parts: readonly EntryPart[]): string | undefined {
  const key = parts.findLast(({ name, value }) => name === "key" && typeof value === "string");
  const number = parts.findLast(({ name, value }) => name === "value" && isDigits(value));
  return key && number && `SET ${key.value}=${number.value}`;
}

/** Joins the texts and whole numbers. A number keeps its field's name, which may be the key, as in `{"x":5}`. */
function valuesText(parts: readonly EntryPart[]): string {
  const entry = parts[0]?.value;
  // The numbers with which a tuple begins are its term and its index.
  const leading = Array.isArray(entry) ? entry.slice(0, -1).slice(0, 2) : [];
  const skipped = [...leading, null].findIndex((value) => whole(value) === null);
  return parts
    .toSpliced(1, skipped)
    .filter(
      ({ name, value }) =>
        !BOOKKEEPING.test(name) && value !== "" && (typeof value === "string" || isDigits(value)),
    )
    .map(({ name, value }) => (name && isDigits(value) ? `${name}=${value}` : value))
    .join(", ");
}

function isDigits(value: unknown): boolean {
  return (typeof value === "string" || typeof value === "number") && /^\d+$/.test(String(value));
}

export function whole(value: unknown): number | null {
  return Number.isSafeInteger(value) ? (value as number) : null;
}

/** Whether an entry has the text of a command. It need not be one that the lab has sent. */
export function hasCommandText({ cmd }: LabEntry): boolean {
  return COMMAND_TEXT.test(cmd);
}

/** Whether an entry is the lab's `SET key=value`, in any form that the program gives it. */
export function isCommand({ cmd }: LabEntry, command: string): boolean {
  const [, key, value] = command.split(/[ =]/);
  return [key, value].every((word) => new RegExp(`\\b${word}\\b`, "i").test(cmd));
}

export function isNoOp({ cmd }: LabEntry): boolean {
  return cmd === NO_COMMAND || /no.?op/i.test(cmd);
}
