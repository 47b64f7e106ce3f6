/**
 * A guarded delete has a `cas` above 0, and must fail if its key is missing. The store lets it succeed, as Consul does. So in an
 * atomic batch it becomes two operations: a put with that `cas`, which does require the key, and a plain delete.
 */

/** The fields of an operation in POST /v1/kv. */
interface BatchOperation {
  readonly delete?: string | undefined;
  readonly cas?: number | undefined;
}

type GuardedDelete = { readonly delete: string; readonly cas: number };
type Replacement =
  { readonly put: string; readonly value: ""; readonly cas: number } | { readonly delete: string };

export interface Expansion<Operation> {
  readonly sent: Operation[];
  /** For each operation in `sent`, the position of the caller's operation. */
  readonly positions: number[];
}

export function isGuardedDelete(operation: object): operation is GuardedDelete {
  const { delete: key, cas = 0 } = operation as BatchOperation;
  return key !== undefined && cas > 0;
}

export function expand<One, Sent>(operations: readonly One[], toSent: (one: One) => Sent[]): Expansion<Sent> {
  const groups = operations.map(toSent);
  return { sent: groups.flat(), positions: groups.flatMap((group, at) => group.map(() => at)) };
}

export function expandAtomicBatch<One extends object>(
  operations: readonly One[],
): Expansion<One | Replacement> {
  return expand(operations, (one): (One | Replacement)[] =>
    isGuardedDelete(one) ? [{ put: one.delete, value: "", cas: one.cas }, { delete: one.delete }] : [one],
  );
}

/** Returns one result for each of the caller's operations. That of a guarded delete is the result of its put. */
export function callersResults<Result>(results: readonly Result[], positions: readonly number[]): Result[] {
  return results.filter((_, at) => positions[at] !== positions[at - 1]);
}

export function tooManyOperations(limit: number): string {
  return `send at most ${limit} operations; a guarded delete counts as two`;
}
