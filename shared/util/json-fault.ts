const BLANKS = /[ \t\n\r]*/y;
/** Each pattern matches as much text as could be the start of a valid JSON token. */
const NUMBER_START = /-?(?:(?:0|[1-9]\d*)(?:\.(?!\d)|(?:\.\d+)?(?:[eE][+-]?\d*)?))?/y;
const ESCAPE_START = /\\(?:["\\/bfnrt]|u[\da-fA-F]{0,4})?/y;
const PLAIN_CHARACTERS = /[ !#-[\]-\uffff]*/y;
const WORDS = ["true", "false", "null"];

/**
 * Locates the first syntax error in a text that `JSON.parse` has rejected. `position` counts UTF-16 code units from 0.
 *
 * The HTTP API reports the position, and the message of `JSON.parse` often lacks it: on Node 26, in 13 of the 50 errors that
 * deleting one character from a small batch causes.
 */
export function jsonFault(text: string): { readonly position: number; readonly message: string } {
  const position = new Scanner(text).firstFault();
  let line = 1;
  let lineStart = 0;
  for (let at = text.indexOf("\n"); at >= 0 && at < position; at = text.indexOf("\n", at + 1)) {
    line++;
    lineStart = at + 1;
  }
  const found = text.codePointAt(position);
  const what = found === undefined ? "end" : JSON.stringify(String.fromCodePoint(found));
  const column = position - lineStart + 1;
  return { position, message: `unexpected ${what} at position ${position} (line ${line}, column ${column})` };
}

/**
 * A JSON scanner that finds the first syntax error. Its token methods advance as far as the text is valid, and return
 * whether they read a complete token.
 */
class Scanner {
  readonly #text: string;
  #at = 0;

  constructor(text: string) {
    this.#text = text;
  }

  /** Returns the position of the first error. Avoids recursion, because a body may have a million nested brackets. */
  firstFault(): number {
    const closers: string[] = [];
    for (;;) {
      if (closers.at(-1) === "}" && !(this.#string() && this.#take(":"))) return this.#at;
      const closer = this.#take("{") ? "}" : this.#take("[") ? "]" : null;
      if (closer === null && !this.#scalar()) return this.#at;
      if (closer !== null && !this.#take(closer)) {
        closers.push(closer);
        continue;
      }
      while (closers.length > 0 && this.#take(closers.at(-1)!)) closers.pop();
      this.#match(BLANKS);
      if (closers.length === 0 || !this.#take(",")) return this.#at;
    }
  }

  #scalar(): boolean {
    const first = this.#text[this.#at];
    if (first === '"') return this.#string();
    const word = WORDS.find((one) => one[0] === first);
    if (word === undefined) return /\d/.test(this.#match(NUMBER_START).slice(-1));
    return [...word].every((letter) => this.#next(letter));
  }

  #string(): boolean {
    if (!this.#take('"')) return false;
    for (;;) {
      this.#match(PLAIN_CHARACTERS);
      const sequence = this.#match(ESCAPE_START);
      if (sequence === "") return this.#next('"');
      if (sequence.length !== (sequence[1] === "u" ? 6 : 2)) return false;
    }
  }

  /** Skips whitespace, then consumes `character` if it comes next. */
  #take(character: string): boolean {
    if (this.#text.charCodeAt(this.#at) <= 0x20) this.#match(BLANKS);
    return this.#next(character);
  }

  #next(character: string): boolean {
    if (this.#text[this.#at] !== character) return false;
    this.#at++;
    return true;
  }

  #match(pattern: RegExp): string {
    pattern.lastIndex = this.#at;
    const found = pattern.exec(this.#text)?.[0] ?? "";
    this.#at += found.length;
    return found;
  }
}
