/**
 * The parts of a recording's file name: the node id, the start of the store id, and a sequence number, as in
 * `A-1f3c9a02-000007.ndjson`. Files with other names do not belong to a recording.
 */
export interface SegmentName {
  readonly node: string;
  /** The store id, shortened by `shortStore`. */
  readonly store: string;
  readonly segment: number;
}

export function segmentFileName(node: string, store: string, segment: number): string {
  return `${node}-${shortStore(store)}-${String(segment).padStart(6, "0")}.ndjson`;
}

/** Parses a recording's file name. Returns null if the file does not belong to a recording. */
export function parseSegmentFileName(name: string): SegmentName | null {
  const [, node, store, segment] =
    /^([A-Za-z0-9_-]{1,32})-([A-Za-z0-9]{1,8})-(\d{6,12})\.ndjson$/.exec(name) ?? [];
  if (node === undefined || store === undefined) return null;
  return { node, store, segment: Number(segment) };
}

export function shortStore(store: string): string {
  return store.slice(0, 8);
}
