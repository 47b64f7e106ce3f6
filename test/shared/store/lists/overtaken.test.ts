import { expect, test } from "vitest";
import { CLUSTER_VERSION_WITH_TRIMMING } from "../../../../shared/raft/cluster-version.ts";
import type { TransactionStep } from "../../../../shared/store/commands/transaction.ts";
import type { KeyValueStore } from "../../../../shared/store/key-value-store.ts";
import { Bench, put } from "../support.ts";

const KEYS = Array.from({ length: 1001 }, (_, at) => `k/${at}`);
/** Together with one more list, these keep more old states than the store allows. The store then aborts the oldest list. */
const OTHER_LISTS = 299;

function getTree(key: string): TransactionStep {
  return { verb: "get-tree", key, value: new Uint8Array(0), flags: 0, index: 0, session: "" };
}

/** Each reader is paused where it has found keys, but has not read their values yet. */
const READERS = [
  { name: "list", steps: 1, open: (store: KeyValueStore) => store.openList("k/").rows(null) },
  {
    name: "transaction",
    steps: 4,
    // The empty prefixes add pauses after the last page of `k/`.
    open: (store: KeyValueStore) => store.readTransaction(["k/", ..."lmnopqrstuvw"].map(getTree)),
  },
];

test.for(READERS)(
  "an overtaken $name does not stop the node, although its values were trimmed from a cached entry",
  { tags: "long" },
  ({ steps, open }) => {
    const bench = new Bench().atClusterVersion(CLUSTER_VERSION_WITH_TRIMMING);
    const { store } = bench;
    const failures: unknown[] = [];
    store.open(bench.storage, 0, (error) => failures.push(error));
    bench.operations([...KEYS.map((key) => put(key, "old")), put("kept", "v")]);
    bench.flush();
    const reader = open(store);
    for (let step = 0; step < steps; step++) expect(reader.next().value).toBeNull();

    const others = Array.from({ length: OTHER_LISTS }, () => store.openList("k/"));
    bench.operations(KEYS.map((key) => put(key, "newer")));
    for (const list of others) list.close();
    for (let step = 0; step < 30; step++) bench.compact();
    // This read caches what is left of the first entry.
    expect(store.get("kept")).not.toBeNull();

    expect(() => [...reader]).toThrow(expect.objectContaining({ code: "list-overtaken" }));
    expect(failures).toEqual([]);
  },
);
