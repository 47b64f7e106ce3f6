import type { Line } from "../evidence/journal.ts";
import { IDS } from "../harness/harness.ts";
import type { Observer } from "./observer.ts";

export interface PrintedError extends Line {
  /** The error has ended a thread, while the node went on running. */
  readonly hasEndedThread: boolean;
}

const EXCEPTION = /\w(Error|Exception)\b|^(Error|Exception|panic):/;
const COMPLAINT = /\b(error|exception|panicked)\b(?!["']|\W*(none|null|nil|false|0)\b)/i;
const THREAD_END = /^Exception in thread|Task exception was never retrieved/;
/**
 * Matches the lines that Python prints around an error, such as "Traceback". They are skipped, because they do not name the
 * error.
 */
const FRAME =
  /^(Exception in thread [^"]*:$|Exception (occurred|happened) during|Traceback|future: )|above exception|never retrieved/;
/**
 * Matches network errors in a node's output. They do not indicate a bug, because the lab's crashes and partitions cause them
 * in correct programs too.
 */
const FAILED_RPC =
  /connect|refused|ECONN|EPIPE|broken ?pipe|timed out|timeout ?error|urlopen|fetch failed|hang up|abort|unreachable/i;
/** Matches errors that always indicate a bug in the tested program, because neither a partition nor a slow machine causes them. */
export const CODING_ERROR = /\b(Name|UnboundLocal|Reference|Syntax|Indentation|Import|ModuleNotFound)Error\b/;

/** Returns the printed error that most likely explains a failure. Ties go to errors of `node`, and then to the newest. */
export function printedError({ journal, traffic }: Observer, node?: string): PrintedError | undefined {
  // Consider only output since this cluster started, because the journal also has the output of earlier clusters.
  const sinceMs = Math.min(traffic.rpcs[0]?.atMs ?? journal.now, ...IDS.map((id) => traffic.startedAt(id)));
  const weight = ({ id, text, hasEndedThread }: PrintedError): number =>
    4 * Number(hasEndedThread) + 2 * Number(EXCEPTION.test(text)) + Number(id === node);
  return IDS.flatMap((id) => errorsIn(journal.lines.filter((line) => line.id === id && line.atMs >= sinceMs)))
    .sort((a, b) => weight(a) - weight(b) || a.atMs - b.atMs)
    .at(-1);
}

/**
 * Appends an error from the nodes' output to `reason`, unless `reason` already quotes it. `reason` must not end with a full
 * stop.
 */
export function withPrintedError(reason: string, observer: Observer, node?: string): string {
  const error = printedError(observer, node);
  return !error || reason.includes(error.text) ? reason : `${reason}. ${error.id} printed: ${error.text}`;
}

/** Returns the line of a dead node's output that most likely says why it exited. */
export function lastError(lines: readonly Line[]): string | undefined {
  const texts = lines.map(({ text }) => text).filter((text) => /^\S/.test(text) && !FRAME.test(text));
  const exception = texts.findLast((text) => EXCEPTION.test(text));
  if (exception !== undefined && !FAILED_RPC.test(exception)) return exception;
  // A node may report each call that the lab drops, so a later complaint is the more likely cause.
  return (
    texts.findLast((text) => text === exception || COMPLAINT.test(text) || /\bfatal\b/i.test(text)) ??
    texts.at(-1)
  );
}

export function errorsIn(lines: readonly Line[]): PrintedError[] {
  const errors: PrintedError[] = [];
  let hasEndedThread = false;
  for (const [at, line] of lines.entries()) {
    const { text } = line;
    hasEndedThread ||= THREAD_END.test(text);
    if (/^\s/.test(text) || FRAME.test(text)) continue;
    const endsTraceback =
      hasEndedThread && /^\s/.test(lines[at - 1]?.text ?? "") && /^[\w.]+(:|$)/.test(text);
    if (!endsTraceback && !EXCEPTION.test(text) && !COMPLAINT.test(text)) continue;
    if (hasEndedThread || CODING_ERROR.test(text) || !FAILED_RPC.test(text))
      errors.push({ ...line, hasEndedThread });
    // Keep the flag only if Python prints a chained exception next, because the last exception of a chain is the one that
    // ended the thread.
    hasEndedThread &&= /above exception/.test(lines[at + 1]?.text ?? "");
  }
  return errors;
}
