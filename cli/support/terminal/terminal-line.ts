/**
 * Formats a log line. On a terminal it is prefixed with the time since the start. Pipes and files get it unchanged,
 * because programs read them.
 */
export function terminalLine(
  stream: { readonly isTTY?: boolean },
  line: string,
  sinceStartMs: number,
): string {
  return stream.isTTY ? `${(sinceStartMs / 1000).toFixed(3).padStart(7)} s  ${line}` : line;
}
