/** A request with its reply, as the report shows it. */
export interface Exchange {
  readonly atMs: number;
  /** The sender: a node's id, or `lab`. */
  readonly from: string;
  readonly to: string;
  /** Method, path and body. */
  readonly request: string;
  /** Status and body, or why there was none. */
  readonly reply: string;
}

const MAX_BODY_LENGTH = 400;

/**
 * Formats an HTTP message's first line and body on one line. A long body is cut in the middle, which usually holds log
 * entries, so that fields such as the term and commit index remain.
 */
export function messageText(head: string, body: string, maxLength = MAX_BODY_LENGTH): string {
  const text = body.replace(/\s*\n\s*/g, " ").trim();
  const half = maxLength / 2;
  const shown = text.length > maxLength ? `${text.slice(0, half)} … ${text.slice(-half)}` : text;
  return `${head} ${shown.toWellFormed()}`.trim();
}
