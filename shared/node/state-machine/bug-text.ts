/** Characters. It becomes part of an answer and of a line in a log. */
const MAX_REASON_LENGTH = 500;
/** A stack overflow has a long stack on some runtimes. */
const MAX_LENGTH = 4000;

/** What a program has thrown, with its stack and that of its cause, for the node's log. */
export function bugText(error: unknown): string {
  return orUnreadable(() => {
    if (!(error instanceof Error))
      return typeof error === "string" ? error.slice(0, MAX_LENGTH) : "what it threw is no error";
    const { stack = String(error), cause } = error;
    return `${stack}${cause instanceof Error ? `\ncaused by ${cause.stack}` : ""}`.slice(0, MAX_LENGTH);
  });
}

/** What a program has thrown, for the caller. */
export function bugReason(error: unknown): string {
  return orUnreadable(() => reasonOf(error));
}

/** The fields of an error may hold anything, and an exception here would stop the node. */
function orUnreadable(read: () => string): string {
  try {
    return read();
  } catch {
    return "what it threw cannot be read";
  }
}

export function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message.slice(0, MAX_REASON_LENGTH) : "what it threw is no error";
}
