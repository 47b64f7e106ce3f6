/** Says why a `fetch` with a timeout of `timeoutMs` failed. */
export function failureReason(error: unknown, timeoutMs: number): string {
  if (!(error instanceof Error)) return String(error);
  if (error.name === "TimeoutError") return `timed out after ${timeoutMs / 1000} s`;
  // The message of fetch's own error is "fetch failed"; the cause says why.
  return error.cause instanceof Error ? error.cause.message || error.message : error.message;
}
