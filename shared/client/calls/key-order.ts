/** Compares keys by their UTF-8 bytes, as the store does. JavaScript's own order differs beyond U+FFFF. */
export function byKeyBytes(a: string, b: string): number {
  for (let at = 0; at < a.length && at < b.length; at++) {
    if (a.charCodeAt(at) !== b.charCodeAt(at)) return a.codePointAt(at)! - b.codePointAt(at)!;
  }
  return a.length - b.length;
}
