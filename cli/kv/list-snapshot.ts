import type { Entry } from "../../shared/client/calls/entry.ts";
import { readEntries } from "../../shared/client/calls/entry.ts";
import { listCall } from "../../shared/client/calls/reads.ts";
import type { Reply, ReplyHead } from "../../shared/client/transport/exchange.ts";
import type { Caller } from "../../shared/client/transport/perform.ts";
import { perform } from "../../shared/client/transport/perform.ts";
import type { Row } from "./json-rows.ts";
import { JsonRows, NumberText } from "./json-rows.ts";
import { isSpoolError } from "./key-spool.ts";

const EMPTY_LIST = Buffer.from("[]");

export interface ListListener {
  /** A response begins. The entries of any earlier one are void. */
  onStart(): void;
  onEntry(entry: Entry): void;
}

/**
 * Passes on the entries under `prefix` as they arrive. They are one snapshot, because they come from one response: pages
 * would not be. If the response breaks off, the list starts again.
 */
export async function listSnapshot(caller: Caller, prefix: string, listener: ListListener): Promise<void> {
  const call = listCall(prefix);
  const failed = new AbortController();
  let list: ArrivingList | undefined;
  const listOf = ({ headers }: ReplyHead): ArrivingList => {
    if (list?.headers !== headers) list = new ArrivingList(headers, listener);
    return list;
  };
  const onPart = (part: Uint8Array, head: ReplyHead): boolean => {
    if (head.status !== 200) return false;
    try {
      listOf(head).write(part);
    } catch (error) {
      // The transport would take the error for a lost connection, and try again.
      failed.abort(error);
    }
    return true;
  };
  const read = (reply: Reply) => {
    // A 404 starts a list too, so that it voids an earlier response.
    const isWhole = listOf(reply).end();
    if (reply.status !== 200) return call.read(reply);
    return isWhole ? call.read({ ...reply, body: EMPTY_LIST }) : null;
  };
  await perform(caller, { ...call, message: { ...call.message, onPart }, read, isLong: true }, failed.signal);
  failed.signal.throwIfAborted();
}

/** The body of one response. Its methods throw only the errors of a spool. */
class ArrivingList {
  /** Identifies the response. */
  readonly headers: ReplyHead["headers"];
  readonly #decoder = new TextDecoder();
  readonly #rows: JsonRows;
  #isValid = true;

  constructor(headers: ReplyHead["headers"], listener: ListListener) {
    this.headers = headers;
    this.#rows = new JsonRows({ onRow: (row) => listener.onEntry(entryOf(row)) });
    listener.onStart();
  }

  write(part: Uint8Array): void {
    this.#parse(() => this.#rows.write(this.#decoder.decode(part, { stream: true })));
  }

  /** Returns whether the body was a whole list. */
  end(): boolean {
    this.#parse(() => this.#rows.end());
    return this.#isValid;
  }

  #parse(step: () => void): void {
    try {
      if (this.#isValid) step();
    } catch (error) {
      this.#isValid = false;
      if (isSpoolError(error)) throw error;
    }
  }
}

function entryOf(row: Row): Entry {
  const fields: Record<string, unknown> = {};
  for (const [name, value] of row) fields[name] = value instanceof NumberText ? numberOf(value) : value;
  const entry = readEntries([fields])?.[0];
  if (entry === undefined) throw new Error("malformed row");
  return entry;
}

/** As in `parseRows`, a number that may be above 2^53-1 stays text. */
function numberOf({ digits }: NumberText): number | string {
  return Number.isSafeInteger(Number(digits)) ? Number(digits) : digits;
}
