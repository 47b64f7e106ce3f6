import type { Entry } from "../../shared/client/calls/entry.ts";
import { listCall } from "../../shared/client/calls/reads.ts";
import type { Caller } from "../../shared/client/transport/call.ts";
import type { Reply, ReplyHead } from "../../shared/client/transport/exchange.ts";
import { perform } from "../../shared/client/transport/perform.ts";

/**
 * The seam between two rows of a node's list. Rows are flat, and no string can hold this text, because quotes are escaped
 * there. Cutting here leaves the parsing to `JSON.parse`, which is several times faster than a streaming parser.
 */
const SEAM = '},{"Key":';
const [OPEN, CLOSE] = [Buffer.from("["), Buffer.from("]")];

export interface ListListener {
  /** A response begins. The entries of any earlier one are void. */
  onStart(): void;
  onEntries(entries: readonly Entry[]): void;
}

/** The state of one response, which its headers identify. */
interface ArrivingList {
  readonly headers: ReplyHead["headers"];
  /** The parts of the start of a JSON array of the rows that have not been passed on; null after a malformed row. */
  rest: Uint8Array[] | null;
  /** The last bytes so far, in which a seam may begin. */
  tail: Uint8Array;
}

/**
 * Passes on the entries under `prefix` as they arrive. They are one snapshot, because they come from one response: pages
 * would not be. If the response breaks off, the list starts again.
 */
export async function listSnapshot(caller: Caller, prefix: string, listener: ListListener): Promise<void> {
  const call = listCall(prefix);
  const failed = new AbortController();
  let current: ArrivingList | undefined;
  const listOf = ({ headers }: ReplyHead): ArrivingList => {
    if (current?.headers === headers) return current;
    listener.onStart();
    current = { headers, rest: [], tail: new Uint8Array() };
    return current;
  };
  const take = (part: Uint8Array, { status, headers }: ReplyHead, list: ArrivingList): void => {
    if (list.rest === null) return;
    list.rest.push(part);
    // Only the new bytes are searched, or a list without seams, as a proxy may reformat it, would take quadratic time.
    const recent = Buffer.concat([list.tail, part]);
    list.tail = recent.subarray(1 - SEAM.length);
    if (!recent.includes(SEAM)) return;
    const bytes = Buffer.concat(list.rest);
    const end = bytes.lastIndexOf(SEAM) + 1;
    const answer = call.read({ status, headers, body: Buffer.concat([bytes.subarray(0, end), CLOSE]) });
    list.rest = answer && [OPEN, bytes.subarray(end + 1)];
    if (answer !== null) listener.onEntries(answer.value.rows);
  };
  const onPart = (part: Uint8Array, head: ReplyHead): boolean => {
    if (head.status !== 200) return false;
    try {
      take(part, head, listOf(head));
    } catch (error) {
      // The transport would take the error for a lost connection, and try again.
      failed.abort(error);
    }
    return true;
  };
  const read = (reply: Reply) => {
    const { rest } = listOf(reply);
    return rest && call.read({ ...reply, body: Buffer.concat(rest) });
  };
  const message = { ...call.message, onPart };
  const { rows } = await perform(caller, { ...call, message, read, isLong: true }, failed.signal);
  failed.signal.throwIfAborted();
  listener.onEntries(rows);
}
