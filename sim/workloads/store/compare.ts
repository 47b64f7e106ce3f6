import type { HistoryRecord } from "../../checkers/history.ts";
import type { CommittedLog } from "../../invariants/committed-log.ts";
import type { KeyValueOperation, Shown } from "./node-operation.ts";
import type { ReadOperation } from "./operation.ts";
import { ReferenceStore } from "./reference.ts";

type StoreRecord = HistoryRecord<KeyValueOperation>;

/** A watch must be answered within this time after a change was applied. */
const promptlyMs = 50;

/**
 * Compares every answer with the committed log, which clients do not see:
 *
 * - a command gives the result that the store must give at its index;
 * - a read shows the state at its index, which is not older than what was committed when the read began;
 * - a read of one node's own state is not older than that node's log at its start;
 * - no watch misses a change.
 *
 * Returns the first answer that does not fit; null when all do.
 */
export function compareWithLog(history: readonly StoreRecord[], log: CommittedLog): string | null {
  const reference = new ReferenceStore();
  const results = new Map(log.commands.map((command) => [command.index, reference.apply(command)]));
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
    return differs(items, reference.at(target, index));
  }

  /** A read of a node's own state lacks a committed change that was in its log when it started. */
  function denied(
    { node, run }: StoreRecord,
    { target, mode }: ReadOperation,
    { index }: Shown,
  ): string | null {
    const change = reference.nextChange(target, index);
    if (mode.type !== "local" || change > log.heldAtStart(node, run)) return null;
    return `was answered as of ${index}, with change ${change} in the node's own log since before its start`;
  }

  /** A change under the watched key or prefix did not end the wait, though the node had applied it. */
  function skipped({ held, node, run }: StoreRecord, { target, mode }: ReadOperation): string | null {
    if (held === null || mode.type !== "blocking") return null;
    const change = reference.nextChange(target, mode.after);
    const dueMs = Math.max(held.fromMs, log.appliedMs(node, run, change));
    if (held.toMs <= dueMs + promptlyMs) return null;
    return `was held back ${(held.toMs - dueMs).toFixed(1)} ms after change ${change} had been applied there`;
  }
}

function differs(reported: unknown, is: unknown): string | null {
  const [one, other] = [JSON.stringify(reported), JSON.stringify(is)];
  return one === other ? null : `was answered with ${one}, where the committed log has ${other}`;
}
