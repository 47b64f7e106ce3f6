import { expect, test } from "vitest";
import { CLUSTER_VERSION_WITH_EXPIRY } from "../../../../shared/raft/cluster-version.ts";
import type { Operation } from "../../../../shared/store/commands/operations.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../../shared/store/commands/operations.ts";
import { expiriesOf } from "../../../../shared/store/store-kind.ts";
import { Bench, put } from "../support.ts";

const NOW = 1_700_000_000_000;

function expiring(atMs: number, options: { cas?: number } = {}, key = "k"): Operation {
  return { ...put(key, "v", options), expiry: { atMs } } as Operation;
}

test.for<[string, "gone" | "kept", Operation[][]]>([
  ["an update", "gone", [[expiring(NOW, { cas: 1 })]]],
  ["two updates of which the first wins", "gone", [[expiring(NOW, { cas: 1 })], [expiring(NOW, { cas: 1 })]]],
  ["two puts that are due", "gone", [[expiring(NOW)], [expiring(NOW - 1)]]],
  ["an update that is rolled back", "gone", [[expiring(NOW, { cas: 1 }), put("other", "v", { cas: 1 })]]],
  ["a put with a later moment", "kept", [[expiring(NOW + 1), expiring(NOW, {}, "other")]]],
  ["an update and a plain put", "kept", [[expiring(NOW, { cas: 1 })], [put("k", "v")]]],
  ["an update and a plain put in one batch", "kept", [[expiring(NOW, { cas: 1 }), put("k", "v")]]],
])("if an expiry follows %s that the leader has not applied, the key is %s", ([, outcome, batches]) => {
  const bench = new Bench().atClusterVersion(CLUSTER_VERSION_WITH_EXPIRY);
  bench.operations([expiring(NOW)]);
  const unapplied = batches.map((operations) =>
    bench.append(OPERATIONS_SCHEMA, encodeOperations({ atomic: true, operations })),
  );
  const expiry = expiriesOf(bench.store)!.due(NOW, unapplied)!;
  for (const entry of unapplied) bench.store.apply(entry);
  bench.execute(expiry);
  expect(bench.store.get("k") === null ? "gone" : "kept").toBe(outcome);
});
