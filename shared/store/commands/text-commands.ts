import { RaftLiteError } from "../../errors.ts";
import { checkKeySize } from "../keys/keys.ts";
import { quote } from "../keys/quote.ts";

/** A byte range within a command's UTF-8 encoding. */
export interface ByteRange {
  readonly offset: number;
  readonly length: number;
}

/** A parsed text command. Ranges are byte offsets into `text`, which is the command without surrounding whitespace. */
export type Command = { readonly text: string; readonly key: string } & (
  | { readonly verb: "SET"; readonly value: ByteRange }
  | { readonly verb: "GET" | "DEL" }
  | { readonly verb: "CAS"; readonly expected: ByteRange; readonly value: ByteRange }
);

const VERBS = "the verbs are SET k=v, GET k, DEL k and CAS k old new";
const encoder = new TextEncoder();

/**
 * Parses a text command from the log (schema TEXT_SCHEMA):
 *
 *     SET k=v         splits at the first `=` and trims whitespace around it and around the value. `SET k=` sets an empty value
 *     GET k
 *     DEL k
 *     CAS k old new   exactly three words
 *
 * Verbs are case-insensitive. A value may contain any text, including control characters and line breaks. A key must not
 * contain whitespace or control characters. Whitespace means the characters that JavaScript's `trim` removes. The set is
 * defined here because all nodes must parse commands identically, even if their engines support different Unicode versions.
 *
 * Throws RaftLiteError `bad-command` 400, `unknown-verb` 400 or `key-too-large` 413. The same function validates a command
 * both when it arrives and when the log is applied, with the same result on all nodes. Its rules can therefore change only
 * with a new schema.
 */
export function parseCommand(input: string): Command {
  const text = trim(input);
  if (text === "") throw badCommand("the command is empty");
  if (!text.isWellFormed()) throw badCommand("the command is not well-formed Unicode");
  const verbEnd = endOfWord(text, 0);
  const verb = text.slice(0, verbEnd);
  // The cast lets the compiler check that each verb has a case. Other words reach `default`.
  const name = (verb.length === 3 && isAscii(verb) ? verb.toUpperCase() : verb) as Command["verb"];
  switch (name) {
    case "SET":
      return parseSet(text, verbEnd);
    case "GET":
      return { verb: "GET", text, key: onlyKey("GET", text, verbEnd) };
    case "DEL":
      return { verb: "DEL", text, key: onlyKey("DEL", text, verbEnd) };
    case "CAS":
      return parseCas(text, verbEnd);
    default: {
      name satisfies never;
      const message = `unknown verb ${quote(verb)}: ${VERBS}; for example: SET x=5`;
      throw new RaftLiteError("unknown-verb", message, { status: 400 });
    }
  }
}

/**
 * Parses a client command and returns it with the bytes for the log. Unlike `parseCommand`, it requires a single line, so
 * that two commands pasted into one body do not become one value. Values with line breaks can be set through /v1/kv. Throws
 * the same errors as `parseCommand`.
 */
export function acceptCommand(input: string): { readonly command: Command; readonly bytes: Uint8Array } {
  const command = parseCommand(input);
  if (/[\n\r]/.test(command.text)) {
    throw badCommand("a command must be a single line (for a value with line breaks, use PUT /v1/kv/KEY)");
  }
  return { command, bytes: encoder.encode(command.text) };
}

function parseSet(text: string, verbEnd: number): Command {
  const keyStart = skipSpace(text, verbEnd);
  const equals = text.indexOf("=", keyStart);
  if (equals < 0) throw badCommand("SET needs a key, an = and a value");
  const key = checkKey("SET", trim(text.slice(keyStart, equals)));
  return { verb: "SET", text, key, value: byteRange(text, skipSpace(text, equals + 1), text.length) };
}

function onlyKey(verb: "GET" | "DEL", text: string, verbEnd: number): string {
  const start = skipSpace(text, verbEnd);
  const end = endOfWord(text, start);
  if (start === end || end !== text.length) throw badCommand(`${verb} takes one word, the key`);
  return checkKey(verb, text.slice(start, end));
}

function parseCas(text: string, verbEnd: number): Command {
  const keyStart = skipSpace(text, verbEnd);
  const keyEnd = endOfWord(text, keyStart);
  const oldStart = skipSpace(text, keyEnd);
  const oldEnd = endOfWord(text, oldStart);
  const newStart = skipSpace(text, oldEnd);
  const newEnd = endOfWord(text, newStart);
  if (newStart === newEnd || newEnd !== text.length)
    throw badCommand("CAS takes three words: the key, the old value and the new one");
  return {
    verb: "CAS",
    text,
    key: checkKey("CAS", text.slice(keyStart, keyEnd)),
    expected: byteRange(text, oldStart, oldEnd),
    value: byteRange(text, newStart, newEnd),
  };
}

function checkKey(verb: string, key: string): string {
  if (key === "") throw badCommand(`${verb} needs a key`);
  for (let at = 0; at < key.length; at++) {
    const unit = key.charCodeAt(at);
    if (isSpace(unit)) throw badCommand(`the key ${quote(key)} holds a space`);
    if (isControl(unit)) throw badCommand(`the key ${quote(key)} holds a control character`);
  }
  checkKeySize(key);
  return key;
}

function badCommand(what: string): RaftLiteError {
  return new RaftLiteError("bad-command", `${what}: ${VERBS}; for example: SET x=5`, { status: 400 });
}

function trim(text: string): string {
  let end = text.length;
  while (end > 0 && isSpace(text.charCodeAt(end - 1))) end--;
  const start = skipSpace(text, 0);
  return start < end ? text.slice(start, end) : "";
}

function skipSpace(text: string, from: number): number {
  let at = from;
  while (at < text.length && isSpace(text.charCodeAt(at))) at++;
  return at;
}

function endOfWord(text: string, from: number): number {
  let at = from;
  while (at < text.length && !isSpace(text.charCodeAt(at))) at++;
  return at;
}

function byteRange(text: string, start: number, end: number): ByteRange {
  return { offset: utf8Length(text, 0, start), length: utf8Length(text, start, end) };
}

/**
 * Returns the UTF-8 length of `text` from `start` to `end`. The text must be well-formed, and neither position may split a
 * surrogate pair.
 */
function utf8Length(text: string, start: number, end: number): number {
  let length = end - start;
  for (let at = start; at < end; at++) {
    const unit = text.charCodeAt(at);
    if (unit < 0x80) continue;
    // Add the bytes beyond the one already counted for this code unit. A surrogate pair takes four bytes, so each half adds
    // one.
    length += unit < 0x800 || (unit >= 0xd800 && unit <= 0xdfff) ? 1 : 2;
  }
  return length;
}

/** ECMAScript's WhiteSpace and LineTerminator. */
function isSpace(unit: number): boolean {
  if (unit < 0x80) return unit === 0x20 || (unit >= 0x09 && unit <= 0x0d);
  return (
    unit === 0xa0 ||
    unit === 0x1680 ||
    (unit >= 0x2000 && unit <= 0x200a) ||
    unit === 0x2028 ||
    unit === 0x2029 ||
    unit === 0x202f ||
    unit === 0x205f ||
    unit === 0x3000 ||
    unit === 0xfeff
  );
}

function isControl(unit: number): boolean {
  return unit < 0x20 || (unit >= 0x7f && unit <= 0x9f);
}

/**
 * Whether `text` is all ASCII. Only such verbs are upper-cased, because `toUpperCase` turns some other letters into ASCII:
 * "ſet", with a long s, would become SET.
 */
function isAscii(text: string): boolean {
  for (let at = 0; at < text.length; at++) if (text.charCodeAt(at) > 0x7f) return false;
  return true;
}
