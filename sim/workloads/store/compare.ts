import { CLUSTER_VERSION_WITH_LOCKS } from "../../../shared/raft/cluster-version.ts";
import { TEXT_SCHEMA } from "../../../shared/storage/entry.ts";
import { decodeOperations } from "../../../shared/store/commands/placed-operations.ts";
import type { HistoryRecord } from "../../checkers/history.ts";
import type { CommittedCommand, CommittedLog } from "../../invariants/committed-log.ts";
import type { KeyValueOperation, Shown } from "./node-operation.ts";
import { showItem } from "./node-operation.ts";
import type { ReadOperation } from "./operation.ts";
import { isUnder } from "./operation.ts";
import { ReferenceStore } from "./reference.ts";

type StoreRecord = HistoryRecord<KeyValueOperation>;

/** A watch must be answered within this time after a change was applied. */
const promptlyMs = 50;

/**
 * Compares every response with the committed log, which clients do not see:
 *
 * - a command returns the reference store's result for its index;
 * - a read returns the state at its index, and includes everything that was committed when the read began;
 * - a stale read includes the committed entries that were in the node's log when the node started;
 * - no watch misses a change.
 *
 * Returns a description of the first mismatch, or null if there is none.
 */
export function compareWithLog(history: readonly StoreRecord[], log: CommittedLog): string | null {
  const reference = new ReferenceStore();
  const results = new Map(log.commands.map((command) => [command.index, replay(reference, command)]));
  for (const record of history) {
    const { outcome, operation } = record;
    if (outcome.type !== "ok") continue;
    const { on } = operation;
    const shown = outcome.result as Shown;
    const wrong =
      on.type === "write"
        ? differs(outcome.result, results.get(outcome.index ?? 0))
        : (misread(record, on, shown) ?? denied(record, on, shown) ?? skipped(record, on));
    if (wrong !== null) return `${operation.name} of client ${record.client} at ${record.node} ${wrong}`;
  }
  return null;

  function misread(
    record: StoreRecord,
    { target, mode }: ReadOperation,
    { index, items }: Shown,
  ): string | null {
    const indexAt = (committed: number) => Math.max(1, reference.lastChange(committed));
    const oldest = mode.type === "local" ? 1 : indexAt(record.committedBefore);
    const newest = indexAt(record.committedAfter);
    if (index < oldest) return `was answered as of ${index}, when ${oldest} was committed before`;
    if (index > newest) return `was answered as of ${index}, when nothing beyond ${newest} was committed`;
    return differs(items, reference.select((key) => isUnder(target, key), index).map(showItem));
  }

  /**
   * Detects a stale read that is too old. The read must include every committed change that was in the node's log when the
   * node started.
   */
  function denied(
    { node, run }: StoreRecord,
    { target, mode }: ReadOperation,
    { index }: Shown,
  ): string | null {
    const change = reference.nextChange((key) => isUnder(target, key), index);
    if (mode.type !== "local" || change > log.heldAtStart(node, run)) return null;
    return `was answered as of ${index}, with change ${change} in the node's own log since before its start`;
  }

  /** Detects a watch that kept waiting after the node had applied a change to the watched key or prefix. */
  function skipped({ held, node, run }: StoreRecord, { target, mode }: ReadOperation): string | null {
    if (held === null || mode.type !== "blocking") return null;
    const change = reference.nextChange((key) => isUnder(target, key), mode.after);
    const dueMs = Math.max(held.fromMs, log.appliedMs(node, run, change));
    if (held.toMs <= dueMs + promptlyMs) return null;
    return `was held back ${(held.toMs - dueMs).toFixed(1)} ms after change ${change} had been applied there`;
  }
}

/** Applies the next command of the log, and returns the right result. */
export function replay(
  reference: ReferenceStore,
  { index, level, schema, bytes, time }: CommittedCommand,
): unknown {
  reference.skipsUnchanged = level >= CLUSTER_VERSION_WITH_LOCKS;
  if (schema === TEXT_SCHEMA) return reference.command(index, new TextDecoder().decode(bytes));
  const { operations, atomic } = decodeOperations(bytes);
  return reference.operations(index, operations, atomic, time);
}

function differs(reported: unknown, is: unknown): string | null {
  const [one, other] = [JSON.stringify(reported), JSON.stringify(is)];
  return one === other ? null : `was answered with ${one}, where the committed log has ${other}`;
}
