import * as fc from "fast-check";
import { expect, test } from "vitest";
import { CLUSTER_VERSION_WITH_TRIMMING } from "../../../../shared/raft/cluster-version.ts";
import { Bench, del, put } from "../support.ts";
import { batchesOf, countReads } from "./support.ts";

function namesIn({ store }: Bench, prefix: string, separator: string): string[] {
  const list = store.openList(prefix);
  const names = [...list.names(separator, null)].filter((name) => name !== null);
  list.close();
  return names;
}

function filled(keys: readonly string[]): Bench {
  const bench = new Bench().atClusterVersion(CLUSTER_VERSION_WITH_TRIMMING);
  for (const batch of batchesOf(keys, 4000)) bench.operations(batch.map((key) => put(key, "")));
  bench.flush();
  return bench;
}

test.each(["/", "::", "\u00ff", "\u{10ffff}"])(
  "listing ten names with the separator %j reads only a few rows per name",
  (separator) => {
    const names = Array.from({ length: 10 }, (_, at) => `top/${at}${separator}`);
    const bench = filled(names.flatMap((name) => Array.from({ length: 800 }, (_, at) => name + at)));
    bench.operations([del(names[3]!, { recurse: true }), del(`${names[4]}0`)]);
    bench.flush();
    const read = countReads(bench.storage.sql);
    expect(namesIn(bench, "top/", separator)).toEqual(names.toSpliced(3, 1));
    expect(read.keyRows).toBeLessThan(2000);
  },
);

test("listing with a separator still reads whole pages if no key contains the separator", () => {
  const keys = Array.from({ length: 5000 }, (_, at) => `k${at}`);
  const bench = filled(keys);
  const read = countReads(bench.storage.sql);
  namesIn(bench, "", "");
  const plain = read.statements;
  read.statements = 0;
  expect(namesIn(bench, "", "/")).toEqual(keys.toSorted());
  expect(read.statements).toBeLessThanOrEqual(plain + 4);
});

test("a list yields to other work while it skips many tombstones", { tags: "long" }, () => {
  const keys = Array.from({ length: 12_000 }, (_, at) => `k${at}`);
  const bench = filled([...keys, "z"]);
  for (const batch of batchesOf(keys, 4000)) bench.operations(batch.map((key) => del(key)));
  bench.flush();
  const read = countReads(bench.storage.sql);
  const names = [];
  for (const name of bench.store.openList("").names("/", null)) {
    if (name !== null) names.push(name);
    expect(read.statements).toBeLessThan(80);
    read.statements = 0;
  }
  expect(names).toEqual(["z"]);
});

test("a keys-only list shows the keys as of the time it was opened, whichever key it starts from", {
  tags: "long",
}, async () => {
  const part = fc.constantFrom("a", "b", "/", "0", ":", "\u00ff", "\uffff", "\u{10ffff}", "\0");
  const word = (minLength: number, maxLength: number) =>
    fc.array(part, { minLength, maxLength }).map((parts) => parts.join(""));
  const action = fc.tuple(fc.constantFrom("put", "put", "many", "delete", "recurse", "flush"), word(1, 3));
  const actions = fc.array(action, { maxLength: 15, size: "max" });
  const limits = fc.record({ dirtyKeys: fc.constantFrom(1, 100), deletedKeys: fc.constantFrom(1, 1000) });
  await fc.assert(
    fc.property(actions, actions, word(0, 1), word(0, 2), limits, (before, after, prefix, separator, few) => {
      const bench = new Bench(few).atClusterVersion(CLUSTER_VERSION_WITH_TRIMMING);
      const present = new Set<string>();
      const act = ([type, key]: readonly [string, string]) => {
        if (type === "flush") bench.flush();
        else if (type === "put" || type === "many") {
          const keys =
            type === "put" ? [key] : Array.from({ length: 70 }, (_, at) => `${key}${at % 3}/${at}`);
          bench.operations(keys.map((one) => put(one, "v")));
          for (const one of keys) present.add(one);
        } else {
          bench.operations([del(key, { recurse: type === "recurse" })]);
          for (const one of present)
            if (type === "recurse" ? one.startsWith(key) : one === key) present.delete(one);
        }
      };
      before.forEach(act);
      const cut = [...present]
        .filter((key) => key.startsWith(prefix))
        .sort((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)))
        .map((key) => {
          const [head, ...rest] = separator === "" ? [] : key.slice(prefix.length).split(separator);
          return rest.length === 0 ? key : prefix + head + separator;
        });
      const expected = [...new Set(cut)];
      const list = bench.store.openList(prefix);
      after.forEach(act);
      for (const skipped of [0, 1, expected.length >> 1].filter((count) => count <= expected.length)) {
        const names = [...list.names(separator, expected[skipped - 1] ?? null)];
        expect(names.filter((name) => name !== null)).toEqual(expected.slice(skipped));
      }
    }),
    { numRuns: 150 },
  );
});
