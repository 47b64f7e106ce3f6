/** SET: "OK". DEL: the number of deleted keys. CAS: whether the old value matched. GET: the value, or null. */
export type CommandResult = "OK" | 0 | 1 | boolean | ShownValue | null;

/** The result of one operation. The field names are those of the POST /v1/kv response. */
export interface OperationResult {
  readonly ok: boolean;
  /**
   * On success, the index of the change, or 0 if there was nothing to delete. On failure, the key's current index, or 0 if
   * the key is absent.
   */
  readonly ModifyIndex: number;
  /**
   * Why the operation was not applied: either its own `cas` did not match, or another `cas` in the same atomic batch did
   * not.
   */
  readonly code?: "cas-failed" | "rolled-back";
}

/** The result of a batch. `ok` is false if the batch was atomic and one operation was rejected. */
export interface BatchResult {
  readonly ok: boolean;
  readonly results: readonly OperationResult[];
}

/** A value as returned by /command: text, or base64 if the value is not valid UTF-8. */
export type ShownValue = string | { readonly base64: string };

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

export function showValue(value: Uint8Array): ShownValue {
  try {
    return decoder.decode(value);
  } catch {
    return { base64: value.toBase64() };
  }
}
