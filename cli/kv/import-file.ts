import { RaftLiteError } from "../../shared/errors.ts";
import type { Parts } from "../backup/backup-bytes.ts";
import type { ImportedKey } from "./calls.ts";
import { ETCD_ADVICE, FORM, readRow } from "./import-row.ts";
import { BadEncoding, importText } from "./import-text.ts";
import type { Row } from "./json-rows.ts";
import { JsonRows, NotAnArray, wholeRows } from "./json-rows.ts";
import { isScratchError } from "./scratch-database.ts";

/** A valid file of up to this many characters goes to `JSON.parse`. The streaming parser would slow its import by a quarter. */
const SHORT_LENGTH = 2 * 1024 * 1024;
/** The parser's errors have no position. So it gets one field or line at a time, and an error belongs to the last piece. */
const PIECES = /[^,\n]*(?:,?\n|,|$)/g;
/** Follows each line, where blanks mean nothing, because the parser reads a little ahead before it rejects a word or a string. */
const READ_AHEAD = " ".repeat(16);

/** Reads an export file, and passes on each entry. Throws `bad-import`, which names the place of the first error. */
export async function readExport(
  name: string,
  parts: Parts,
  onKey: (key: ImportedKey) => void,
  shortLength: number = SHORT_LENGTH,
): Promise<void> {
  let count = 0;
  const onRow = (row: Row): void => onKey(readRow(row, count++));
  const reader = new ExportReader(onRow);
  try {
    const text = await keepIfShort(importText(parts), shortLength, reader);
    const rows = text === null ? null : wholeRows(text);
    if (rows !== null) return rows.forEach(onRow);
    reader.write(text ?? "");
    reader.end();
  } catch (cause) {
    if (cause instanceof RaftLiteError || isScratchError(cause)) throw cause;
    const message = `nothing was imported from ${name}: ${reader.explain(cause as Error)}`;
    throw new RaftLiteError("bad-import", message, { cause });
  }
}

/** Returns the whole text if it is short. Otherwise, or if it breaks off, the reader gets it. */
async function keepIfShort(
  texts: AsyncIterable<string>,
  shortLength: number,
  reader: ExportReader,
): Promise<string | null> {
  let kept = "";
  let length = 0;
  const passOn = (): void => {
    const text = kept;
    kept = "";
    reader.write(text);
  };
  try {
    for await (const text of texts) {
      kept += text;
      length += text.length;
      if (length > shortLength) passOn();
    }
  } catch (error) {
    // Nothing is kept if the reader itself has thrown, and it must not get more text then.
    if (kept !== "") passOn();
    throw error;
  }
  return length > shortLength ? null : kept;
}

/** Parses the text of an export, and keeps track of the place for error messages. */
class ExportReader {
  readonly #rows: JsonRows;
  #line = 1;
  #lastKey: string | undefined;
  /** The last character so far that is not blank. */
  #lastCharacter: string | undefined;
  #isAtEnd = false;

  constructor(onRow: (row: Row) => void) {
    this.#rows = new JsonRows({
      onRow,
      onField: (name, value) => {
        if (typeof value === "string" && name.toLowerCase() === "key") this.#lastKey = value;
      },
      onOuterName: (name) => {
        if (name === "kvs") throw new Error(ETCD_ADVICE);
      },
    });
  }

  write(text: string): void {
    this.#lastCharacter = text.trimEnd().at(-1) ?? this.#lastCharacter;
    for (const piece of text.match(PIECES) ?? []) {
      const endsLine = piece.endsWith("\n");
      this.#rows.write(endsLine ? piece + READ_AHEAD : piece);
      if (endsLine) this.#line++;
    }
  }

  end(): void {
    if (this.#lastCharacter === undefined) throw new Error("it is empty");
    this.#isAtEnd = true;
    this.#rows.end();
  }

  /** Reads to the end of the field, which may be the key to name. */
  #finishField(text: string): void {
    try {
      this.#rows.write(text.split(/[,\n]/, 1)[0]!);
    } catch {
      // The first error is the one to report.
    }
  }

  explain(error: Error): string {
    if (error instanceof BadEncoding) this.#finishField(error.rest);
    const key =
      this.#lastKey === undefined ? "" : `, at or after key ${JSON.stringify(this.#lastKey.slice(0, 600))}`;
    const place = `on line ${this.#line}${key}`;
    if (error instanceof NotAnArray) return `it is not an array; ${FORM}`;
    if (error instanceof RangeError) return `${error.message} ${place}`;
    if (error instanceof BadEncoding) {
      const advice = error.message === "UTF-8" ? "; the file may be Windows-1252, so save it as UTF-8" : "";
      return `invalid ${error.message} ${place}${advice}`;
    }
    if (!(error instanceof SyntaxError)) return error.message;
    if (this.#isAtEnd && this.#lastCharacter !== "]") return `it is truncated ${place}`;
    return `invalid JSON ${place} (${error.message}); ${FORM}`;
  }
}
