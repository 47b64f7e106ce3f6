import { RaftLiteError } from "../../errors.ts";
import type { CommandBytes } from "../../storage/entry.ts";
import { TEXT_SCHEMA } from "../../storage/entry.ts";
import { plural } from "../../text/plural.ts";
import { fieldsOf, parseJson } from "../../util/json.ts";
import { stateFromText, stateToText } from "../../util/state-text.ts";
import type { ValueCopy } from "../../util/value-copy.ts";
import { copyValue, MAX_ARGUMENT_DEPTH } from "../../util/value-copy.ts";
import type { TextCommand } from "./command.ts";

/**
 * The schema of commands with a typed argument. In the log, a command of `defineStateMachine` is the text `NAME ARGUMENT`.
 * With TEXT_SCHEMA the argument is JSON. With this schema it is encoded like a state (state-text.ts), which needs level 6.
 * The number is far from those that programs choose.
 */
export const TYPED_SCHEMA = 0x3e55_7e9d;

/**
 * The nesting limit of an encoded argument. It is about twice the argument's own limit, because a Set is encoded with two
 * levels: `{"$set":[…]}`.
 */
const MAX_TYPED_TEXT_DEPTH = 2 * MAX_ARGUMENT_DEPTH + 1;

/** The name of a command, and the text of its argument. */
export function partsOf(text: string): [name: string, argument: string] {
  const [, name = "", argument = ""] = /^\s*(\S*)\s*(.*)$/s.exec(text) ?? [];
  return [name, argument];
}

/** Replaces the argument in a command's text with its size, as in `book (12 bytes)`. */
export function withoutArgument(text: string): string {
  const [name, argument] = partsOf(text);
  return argument === "" ? name : `${name} (${plural(new TextEncoder().encode(argument).length, "byte")})`;
}

/** Copies the argument of the command or read `name`. Throws `bad-argument`. */
export function copyArgument(name: string, argument: unknown): ValueCopy {
  try {
    return copyValue(argument, `the argument of ${name}`, MAX_ARGUMENT_DEPTH);
  } catch (cause) {
    throw badArgument(
      cause instanceof Error ? cause.message : `the argument of ${name} cannot be copied`,
      cause,
    );
  }
}

/** Encodes a command's name and argument for the log. Throws `bad-argument` if the argument cannot be encoded. */
export function encodeCommand(name: string, argument: unknown): TextCommand<never> {
  const { value, isTyped } = copyArgument(name, argument);
  const written = isTyped ? [...stateToText(value, true)].join("") : JSON.stringify(argument);
  const text = value === undefined ? name : `${name} ${written}`;
  const bytes = new TextEncoder().encode(text);
  return isTyped
    ? { name: describeTyped(text), schema: TYPED_SCHEMA, bytes }
    : { name: text, schema: TEXT_SCHEMA, bytes };
}

/** Parses the text of a command's argument. Throws `bad-argument` if it is malformed or nested too deeply. */
export function decodeArgument(name: string, schema: number, text: string): unknown {
  if (text.trim() === "") return undefined;
  const json = parseJson(text);
  if (json === undefined)
    throw badArgument(`the argument of ${name} is not JSON; send e.g. ${name} {"by":5}`);
  if (isDeeper(json, schema === TEXT_SCHEMA ? MAX_ARGUMENT_DEPTH : MAX_TYPED_TEXT_DEPTH))
    throw badArgument(`the argument of ${name} is nested too deeply`);
  if (schema === TEXT_SCHEMA) return json;
  try {
    return stateFromText(text);
  } catch (cause) {
    throw badArgument(`the argument of ${name} is malformed`, cause);
  }
}

function isDeeper(value: unknown, levels: number): boolean {
  if (typeof value !== "object" || value === null) return false;
  return levels === 0 || Object.values(value).some((part) => isDeeper(part, levels - 1));
}

/** Formats a TYPED_SCHEMA command for display, as in `book {"at":Date(2026-01-01T00:00:00.000Z),"seats":Set(1,2)}`. */
export function describeTyped(text: string): string {
  const [name, argument] = partsOf(text);
  const json = parseJson(argument);
  return json === undefined || isDeeper(json, MAX_TYPED_TEXT_DEPTH) ? text : `${name} ${show(json)}`;
}

/**
 * Formats an argument from its encoded JSON form. Formatting the decoded value could produce a huge text, because a shared
 * object would be printed again for each reference to it.
 */
function show(written: unknown): string {
  if (typeof written !== "object" || written === null) return JSON.stringify(written);
  if (Array.isArray(written)) return `[${written.map(show)}]`;
  const fields = Object.entries(fieldsOf(written));
  const [tag, content] = fields[0] ?? [];
  if (Array.isArray(content)) {
    if (tag === "$set") return `Set(${content.map(show)})`;
    if (tag === "$map")
      return `Map(${content.map((part, at) => (at % 2 === 1 ? "=>" : at > 0 ? "," : "") + show(part)).join("")})`;
  } else if (typeof content === "string") {
    if (tag === "$bigint") return `${content}n`;
    if (tag === "$number") return content;
    if (tag === "$bytes") return `Bytes(${content})`;
  }
  if (tag === "$undefined") return "undefined";
  if (tag === "$date")
    return `Date(${new Date(typeof content === "number" ? content : Number.NaN).toJSON()})`;
  return `{${fields.map(([name, field]) => `${JSON.stringify(name.replace(/^\$\$/, ""))}:${show(field)}`)}}`;
}

function badArgument(message: string, cause?: unknown): RaftLiteError {
  return new RaftLiteError("bad-argument", message, { status: 400, cause });
}

/** Returns a command's name, for a log line. */
export function commandNameOf({ bytes }: CommandBytes): string {
  return partsOf(new TextDecoder().decode(bytes.subarray(0, 100)))[0];
}
