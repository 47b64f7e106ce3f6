/** Two of the views that have a byte in common; null: there are none. */
export function findOverlap(views: Iterable<Uint8Array>): [Uint8Array, Uint8Array] | null {
  const lastOf = new Map<ArrayBufferLike, Uint8Array>();
  for (const view of [...views].sort((one, other) => one.byteOffset - other.byteOffset)) {
    if (view.length === 0) continue;
    const last = lastOf.get(view.buffer);
    if (last !== undefined && view.byteOffset < last.byteOffset + last.length) return [last, view];
    lastOf.set(view.buffer, view);
  }
  return null;
}
