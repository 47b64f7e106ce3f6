import type { KindWithPolicy } from "../replica/policy-parts.ts";
import type { CopyableKind } from "../replica/state-machine/kind.ts";
import { kindOf } from "../replica/state-machine/kind.ts";
import type { CommandBytes } from "../storage/entry.ts";
import type { Expiries } from "./expiry/expiries.ts";
import type { Admission } from "./locks/admission.ts";

/** The `MachineKind` of `KeyValueStore` and its subclasses. */
export interface StoreKind extends CopyableKind, KindWithPolicy {
  readonly expiries: Expiries;
  readonly admission: Admission;
  /** Estimates how many keys a command will change or read. A prefix counts as at most `maxPerPrefix` keys. Never throws. */
  changesIn(command: CommandBytes, maxPerPrefix: number): number;
  /** Whether a command has at most `maxOperations`, and names no prefix. Never throws. */
  hasFewKeys(command: CommandBytes, maxOperations: number): boolean;
}

/** Returns undefined unless `machine` is a store. A wrapper around a store is not. */
export function expiriesOf(machine: object): Expiries | undefined {
  return (kindOf(machine) as Partial<StoreKind>).expiries;
}
