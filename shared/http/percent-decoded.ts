/**
 * Decodes percent-encoding. Returns null if it is malformed or not UTF-8. To validate a text, test this result. Calling
 * `decodeURIComponent` only for its exception does not work, because bundlers remove a call whose result is unused.
 */
export function percentDecoded(text: string): string | null {
  try {
    return decodeURIComponent(text);
  } catch {
    return null;
  }
}
