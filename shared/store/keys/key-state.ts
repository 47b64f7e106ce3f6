import { compareBytes } from "./keys.ts";

/** The fields of a key's state that are needed to apply its next change. Revisions are Raft indexes; 0 means none. */
export interface KeyHead {
  /** The index of the entry that last changed or deleted the key. */
  readonly revision: number;
  /** The index of the entry that created the key; 0 for a deleted key. */
  readonly createRevision: number;
  /** The number of puts since the key was created, including the first; 0 for a deleted key. */
  readonly version: number;
}

/** The state of one key at one revision. */
export interface KeyState extends KeyHead {
  readonly key: string;
  /** UTF-8 of `key`. */
  readonly keyBytes: Uint8Array;
  /** The value's byte range within the body of its log entry (`valueEntry`). */
  readonly valueOffset: number;
  readonly valueLength: number;
  /** The client-defined number that is stored with the value. */
  readonly flags: number;
  /** Rarely used fields, such as the lock's session, as JSON; null if there are none (key-extra.ts). */
  readonly extra: string | null;
}

export interface KeyValue extends KeyState {
  /** Empty for a deletion. */
  readonly value: Uint8Array;
}

/** A key's state as recorded in the change log. */
export interface KeyChange extends KeyState {
  /** The revision of the key's previous change, which may be a deletion; 0 if there was none. */
  readonly previousRevision: number;
}

/** Whether the key was deleted or never put. A deleted key keeps its row, so that its last change is known. */
export function isAbsent(state: Pick<KeyHead, "version">): boolean {
  return state.version === 0;
}

/**
 * Merges the table's present keys with newer states, which may be deletions, and returns the keys that are present
 * afterwards. Inputs and result are sorted by key.
 */
export function overlay<State extends KeyState>(
  present: readonly State[],
  newer: readonly State[],
): readonly State[] {
  if (newer.length === 0) return present;
  const merged: State[] = [];
  let at = 0;
  for (const state of newer) {
    let order = -1;
    while (at < present.length) {
      order = compareBytes(present[at]!.keyBytes, state.keyBytes);
      if (order >= 0) break;
      merged.push(present[at++]!);
    }
    if (order === 0) at++;
    if (!isAbsent(state)) merged.push(state);
  }
  while (at < present.length) merged.push(present[at++]!);
  return merged;
}
