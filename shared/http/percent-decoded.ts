/**
 * Decodes percent-encoding. Returns null if it is malformed or not UTF-8. Use this for validation too, because bundlers
 * remove a `decodeURIComponent` call whose result is unused.
 */
export function percentDecoded(text: string): string | null {
  try {
    return decodeURIComponent(text);
  } catch {
    return null;
  }
}
