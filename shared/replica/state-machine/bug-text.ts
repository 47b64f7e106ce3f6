/** The maximum length of an error reason, in characters. The reason appears in a response and in a log line. */
const MAX_REASON_LENGTH = 500;
/** The maximum length of a logged error. On some runtimes a stack overflow has a very long stack trace. */
const MAX_LENGTH = 4000;

/** Formats a program's exception for the node's log, with its stack trace and that of its cause. */
export function bugText(error: unknown): string {
  return orUnreadable(() => {
    if (!(error instanceof Error))
      return typeof error === "string" ? error.slice(0, MAX_LENGTH) : "what it threw is no error";
    const { stack = String(error), cause } = error;
    return `${stack}${cause instanceof Error ? `\ncaused by ${cause.stack}` : ""}`.slice(0, MAX_LENGTH);
  });
}

/** Formats a program's exception for the client. */
export function bugReason(error: unknown): string {
  return orUnreadable(() => reasonOf(error));
}

/**
 * Calls `read`, and returns a fallback text if it throws. An error's fields may hold anything, and an exception here would
 * stop the node.
 */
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
