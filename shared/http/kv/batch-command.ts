import {
  callersResults,
  expandAtomicBatch,
  isGuardedDelete,
  tooManyOperations,
} from "../../protocol/guarded-deletes.ts";
import { MAX_OPERATIONS } from "../../store/commands/operation-rules.ts";
import { encodeOperations } from "../../store/commands/operations.ts";
import type { BatchResult, OperationResult } from "../../store/commands/results.ts";
import { checkedBatch } from "../access/checks.ts";
import type { RoutedRequest } from "../context.ts";
import { httpError } from "../http-error.ts";
import { bodyText, parseObject } from "../json.ts";
import { BATCH_EXAMPLE, parseBatch } from "./batch.ts";

/** Turns POST /v1/kv into a command in which a guarded delete of a missing key fails (protocol/guarded-deletes.ts). */

const KEY_MISSING: OperationResult = { ok: false, ModifyIndex: 0, code: "cas-failed" };

/** For each request with a guarded delete: how to turn the store's result into the caller's. */
export const resultMappers = new WeakMap<RoutedRequest, (result: BatchResult) => BatchResult>();

/** Throws as `parseBatch`, `checkedBatch` and `encodeOperations` do, with the caller's positions. */
export function encodeBatch(request: RoutedRequest, body: Uint8Array): Uint8Array {
  const fields = parseObject(bodyText(body), BATCH_EXAMPLE);
  const batch = checkedBatch(request, parseBatch(fields));
  const bytes = encodeOperations(batch);
  let hasGuardedDelete = false;
  // A loop instead of `some`, which would add a call to each put.
  for (const { type, cas } of batch.operations) if (type === "delete" && cas) hasGuardedDelete = true;
  if (!hasGuardedDelete) return bytes;
  const { atomic } = batch;
  const operations = fields.ops as readonly object[];
  if (!atomic || operations.length === 1) {
    // Nothing has to be rolled back, so only the results change.
    const guarded = operations.map(isGuardedDelete);
    resultMappers.set(request, (stored) => {
      const results = stored.results.map((one, at) =>
        guarded[at] && one.ModifyIndex === 0 ? KEY_MISSING : one,
      );
      return { ok: !atomic || results[0]!.ok, results };
    });
    return bytes;
  }
  const { sent, positions } = expandAtomicBatch(operations);
  if (sent.length > MAX_OPERATIONS) throw httpError(400, "bad-operation", tooManyOperations(MAX_OPERATIONS));
  resultMappers.set(request, ({ ok, results }) => ({ ok, results: callersResults(results, positions) }));
  return encodeOperations(checkedBatch(request, parseBatch({ atomic, ops: sent })));
}
