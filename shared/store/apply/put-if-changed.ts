import type { KeySpace } from "../key-space/key-space.ts";
import { hasExtra } from "../keys/key-extra.ts";
import { isAbsent } from "../keys/key-state.ts";
import { compareBytes } from "../keys/keys.ts";
import type { KeyRecord } from "../memory/key-record.ts";
import { sumOfValue } from "../memory/key-record.ts";

/** Stages a put, unless the key already has this value, these flags and this lock. As in Consul, such a key keeps its index. */
export function putIfChanged(
  space: KeySpace,
  revision: number,
  record: KeyRecord,
  body: Uint8Array,
  offset: number,
  length: number,
  flags: number,
  extra: string | null,
): void {
  const sum = sumOfValue(body, offset, length);
  const mayBeSame =
    record.mayHold(length, sum, space.values) &&
    !isAbsent(record) &&
    record.flags === flags &&
    hasExtra(record, extra);
  const isSame =
    mayBeSame &&
    compareBytes(space.values.of(record.snapshot()), body.subarray(offset, offset + length)) === 0;
  if (!isSame) space.staged.put(revision, record, body, offset, length, flags, extra);
  record.valueSum = sum;
}
