import {
  callersResults,
  expand,
  expandAtomicBatch,
  tooManyOperations,
} from "../../protocol/guarded-deletes.ts";
import { isCount } from "../../util/json.ts";
import { badInput, ClientError } from "../errors.ts";
import type { ClientCall } from "../transport/call.ts";
import type { TxnOperation, TxnResult } from "./txn.ts";
import { MAX_OPERATIONS, txnCall } from "./txn.ts";
import type { BatchResult, Operation } from "./writes.ts";
import { batchCall, MAX_BATCH_OPERATIONS } from "./writes.ts";

/**
 * Runs batches and transactions so that a guarded delete of a missing key rolls them back. A transaction lets such a delete
 * succeed, as in Consul, and so does a batch at a node of 0.13. So an operation that requires the key is sent before it. Results
 * and errors keep the caller's positions.
 */

type Perform = <Value>(call: ClientCall<Value>) => Promise<Value>;

export async function runTxn(perform: Perform, operations: readonly TxnOperation[]): Promise<TxnResult> {
  const plain = txnCall(operations);
  const guarded = operations.filter(isDeleteCas);
  if (guarded.length === 0) return await perform(plain);
  const { sent, positions } = expand(operations, (one): TxnOperation[] =>
    isDeleteCas(one) ? [{ ...one, verb: "check-index" }, one] : [one],
  );
  if (sent.length > MAX_OPERATIONS) throw badInput("bad-txn", tooManyOperations(MAX_OPERATIONS));
  const result = await perform(txnCall(sent)).catch(atPositions(positions));
  // A check's entry is the last one with its index, because the key is deleted next.
  const checks = guarded.map(({ key, index }) =>
    result.entries.findLast((entry) => entry.key === key && entry.modifyIndex === index),
  );
  const errors = new Map(result.errors.map(({ operation, message }) => [positions[operation]!, message]));
  return {
    ...result,
    entries: result.entries.filter((entry) => !checks.includes(entry)),
    errors: [...errors].map(([operation, message]) => ({ operation, message })),
  };
}

function isDeleteCas(
  operation: TxnOperation,
): operation is Extract<TxnOperation, { verb: "check-index" | "delete-cas" }> {
  return operation.verb === "delete-cas" && operation.index > 0;
}

export async function runAtomicBatch(
  perform: Perform,
  operations: readonly Operation[],
): Promise<BatchResult> {
  const { sent, positions } = expandAtomicBatch(operations);
  if (sent.length > MAX_BATCH_OPERATIONS)
    throw badInput("bad-batch", tooManyOperations(MAX_BATCH_OPERATIONS));
  const { ok, results } = await perform(batchCall(sent, true)).catch(atPositions(positions));
  return { ok, results: callersResults(results, positions) };
}

/** Rethrows an error that names one of the operations that were sent, with the caller's position instead. */
function atPositions(positions: readonly number[]): (error: unknown) => never {
  return (error) => {
    if (error instanceof ClientError) {
      const { message, details } = error;
      error.message = message.replace(/(?<=\boperation )\d+/g, (at) => String(positions[Number(at)] ?? at));
      if (isCount(details.operation)) Object.assign(details, { operation: positions[details.operation] });
    }
    throw error;
  };
}
