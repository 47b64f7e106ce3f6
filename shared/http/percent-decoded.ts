/** null: the encoding is malformed, or not UTF-8. Bundlers remove a call of `decodeURIComponent` whose result is not used. */
export function percentDecoded(text: string): string | null {
  try {
    return decodeURIComponent(text);
  } catch {
    return null;
  }
}
