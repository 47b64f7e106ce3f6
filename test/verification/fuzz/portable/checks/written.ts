import type { Operation } from "../../../../../shared/store/commands/operations.ts";
import type { BatchResult } from "../../../../../shared/store/commands/results.ts";
import { toBase64 } from "../bytes.ts";
import type { NodeSample } from "../cluster-sample.ts";
import { requiresKey } from "../expect/batch.ts";
import type { Write } from "../expect/expectation.ts";
import type { Ledger, Row } from "../ledger.ts";
import type { Reply } from "../request.ts";
import { demand, demandEqual } from "./finding.ts";
import { jsonOf, problemOf } from "./form.ts";
import { indexOf } from "./rows.ts";

/** The result of a write, according to the model. */
export interface Written {
  readonly batch: BatchResult;
  /** The result in the form that /command returns. */
  readonly result: "OK" | 0 | 1 | boolean;
}

/** Applies a write to the ledger, as the entry with index `revision`. */
export function enter(write: Write, revision: number, ledger: Ledger): Written {
  const before = ledger.get(write.operations[0]?.key ?? "");
  const operations = operationsOf(write, before);
  const batch =
    before !== null && keepsIndex(write, before)
      ? { ok: true, results: [{ ok: true, ModifyIndex: before.modifyRevision }] }
      : write.answer === "batch"
        ? enterBatch(write, revision, ledger)
        : ledger.write(revision, operations, write.atomic);
  ledger.lines.push(write.line);
  const { answer } = write;
  if (typeof answer === "string" || answer.verb === "SET") return { batch, result: "OK" };
  if (answer.verb === "DEL") return { batch, result: before === null ? 0 : 1 };
  return { batch, result: operations.length > 0 };
}

/** In a batch, a delete with a `cas` above 0 fails if the key is missing, as a put with that `cas` does. */
function enterBatch({ operations, atomic }: Write, revision: number, ledger: Ledger): BatchResult {
  if (!atomic) {
    const results = ledger
      .write(revision, operations, false)
      .results.map((result, at) =>
        requiresKey(operations[at]!) && result.ModifyIndex === 0
          ? ({ ok: false, ModifyIndex: 0, code: "cas-failed" } as const)
          : result,
      );
    return { ok: true, results };
  }
  const added = new Set<Operation>();
  const steps = operations.flatMap((one): Operation[] => {
    if (!requiresKey(one)) return [one];
    const deletion = { ...one, cas: null };
    added.add(deletion);
    return [{ type: "put", key: one.key, value: new Uint8Array(), flags: 0, cas: one.cas }, deletion];
  });
  const { ok, results } = ledger.write(revision, steps, true);
  return { ok, results: results.filter((_, at) => !added.has(steps[at]!)) };
}

/** Whether the write is a no-op: a single put of the key's current value and flags, except in a batch with `cas`, or with an expiry before or after. */
function keepsIndex({ answer, operations: [put, ...others] }: Write, before: Row): boolean {
  if (put?.type !== "put" || others.length > 0) return false;
  if (put.expiry !== undefined || before.expiresAt !== undefined) return false;
  if (put.cas !== null && (answer !== "boolean" || put.cas !== before.modifyRevision)) return false;
  return put.flags === before.flags && toBase64(put.value) === toBase64(before.value);
}

/**
 * Returns the operations to apply. The text command CAS compares values, which operations cannot express, so it is evaluated
 * here.
 */
function operationsOf({ answer, operations }: Write, before: Row | null): readonly Operation[] {
  if (typeof answer === "string" || answer.verb !== "CAS") return operations;
  const holds =
    before !== null &&
    new TextDecoder("utf-8", { fatal: false, ignoreBOM: true }).decode(before.value) === answer.expected;
  return holds ? operations : [];
}

export function checkWritten(
  { answer, atomic }: Write,
  { batch, result }: Written,
  reply: Reply,
  leader: NodeSample,
  ledger: Ledger,
): void {
  if (typeof answer === "object") {
    const { id, term } = leader;
    demandEqual(reply.status, 200, "status");
    const wanted = { ok: true, index: ledger.lines.length - 1, term, leader: id, result };
    demandEqual(jsonOf(reply), wanted, "reply");
    return;
  }
  demandEqual(indexOf(reply), ledger.index, "x-consul-index");
  if (answer === "boolean") {
    demandEqual(reply.status, 200, "status");
    demandEqual(jsonOf(reply), batch.results[0]?.ok, "reply");
    return;
  }
  demand(batch.ok || atomic, () => "the model refused a batch that is not atomic");
  demandEqual(reply.status, batch.ok ? 200 : 409, "status");
  if (batch.ok) {
    demandEqual(jsonOf(reply), batch, "reply");
    return;
  }
  const problem = problemOf(reply);
  demandEqual(problem.results, batch.results, "results");
  demandEqual(problem.code, "cas-failed", "code");
  demandEqual(
    problem.operation,
    batch.results.findIndex(({ code }) => code === "cas-failed"),
    "operation",
  );
}
