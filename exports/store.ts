/**
 * The key-value store as a state machine.
 *
 * @module raft-lite/store
 */

export type { Refusal } from "../shared/protocol/refusal.ts";
export type {
  BatchResult,
  CommandResult,
  OperationResult,
  ShownValue,
} from "../shared/store/commands/results.ts";
export type { ApplyResult } from "../shared/store/key-value-store.ts";
export { KeyValueStore } from "../shared/store/key-value-store.ts";
export type { StoredKey, StoredValue } from "../shared/store/keys/stored-key.ts";
