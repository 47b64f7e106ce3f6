/** A stack overflow has a long stack on some runtimes. */
const MAX_LENGTH = 4000;

/** What a program has thrown, with its stack and that of its cause, for the node's log. */
export function bugText(error: unknown): string {
  if (!(error instanceof Error))
    return typeof error === "string" ? error.slice(0, MAX_LENGTH) : "what it threw is no error";
  const { stack = String(error), cause } = error;
  return `${stack}${cause instanceof Error ? `\ncaused by ${cause.stack}` : ""}`.slice(0, MAX_LENGTH);
}
