import { expect, test, vi } from "vitest";
import { readEntries } from "../../../../shared/client/calls/entry.ts";
import type { PrefixChanges } from "../../../../shared/client/watch/changes.ts";
import { ChangesView } from "../../../../shared/client/watch/changes.ts";
import type { Script } from "../support.ts";
import {
  A,
  B,
  broken,
  failure,
  inTurn,
  json,
  problem,
  row,
  scripted,
  success,
  useVirtualTimeInEachTest,
} from "../support.ts";

useVirtualTimeInEachTest();

/** Cluster "two" was restored from a backup, so a client follows it. */
function answer(cluster: string | null, index: number, body: unknown, status = 200): Script {
  const headers = {
    "x-consul-index": String(index),
    ...(cluster !== null && { "raft-cluster": cluster }),
    ...(cluster === "two" && { "raft-restored-ms": "0" }),
  };
  return () => json(body, status, headers);
}

const list = (cluster: string | null, index: number, ...rows: object[]): Script =>
  rows.length === 0 ? answer(cluster, index, { code: "key-not-found" }, 404) : answer(cluster, index, rows);

const delta = (index: number, Rows: object[], Deleted: string[] = []): Script =>
  answer("one", index, { Rows, Deleted });

function describeItem({ index, changed, deleted }: PrefixChanges): string {
  const puts = changed.map((entry) => `${entry.key}=${entry.text()}`);
  return [index, ...puts, ...deleted.map((key) => `-${key}`)].join(" ");
}

/** Reads `count` items from nodes that give these answers in turn. Returns them with the queries that were sent. */
async function follow(count: number, ...answers: Script[]): Promise<{ items: string[]; queries: string[] }> {
  const { client, network } = scripted(inTurn(...answers), { nodes: [A, B] });
  const changes = client.changes("p");
  const items: string[] = [];
  while (items.length < count) items.push(describeItem((await success(changes.next())).value!));
  await success(changes.return());
  const queries = network.calls.map(({ query }) =>
    ["changes", "index", "wait"].flatMap((name) => query.get(name) || []).join(" "),
  );
  return { items, queries };
}

test("the first item comes also for an empty prefix, and each later one has a key", async () => {
  const { items, queries } = await follow(
    3,
    list("one", 4),
    delta(5, []),
    delta(7, [row("p1", "a", 7)]),
    delta(9, [], ["p-never-seen"]),
    delta(11, [], ["p-never-seen", "p1"]),
  );
  expect(items).toEqual(["4", "7 p1=a", "11 -p1"]);
  expect(queries).toEqual(["", "one 4 30000ms", "one 5 30000ms", "one 7 30000ms", "one 9 30000ms"]);
});

test.each(["one", null])("whole lists become changes, with the cluster id %s", async (cluster) => {
  const [same, before, after] = [row("p1", "a", 2), row("p2", "b", 3), row("p2", "c", 5)];
  const { items, queries } = await follow(
    3,
    list(cluster, 4, same, before, row("p3", "x", 4)),
    list(cluster, 6, same, after),
    list(cluster, 7, same, after),
    list(cluster, 8),
  );
  expect(items).toEqual(["4 p1=a p2=b p3=x", "6 p2=c -p3", "8 -p1 -p2"]);
  expect(queries[1]).toBe(cluster === null ? "4 30000ms" : "one 4 30000ms");
});

test("keys are in byte order, which differs from JavaScript's beyond U+FFFF", async () => {
  const keys = ["p\u{1f601}", "p\u{1f600}", "p\uffff", "pa", "p"];
  const rows = keys.map((key) => row(key, "", 2));
  const { items } = await follow(3, list("one", 1), delta(2, rows), delta(3, [], keys));
  expect(items.slice(1)).toEqual([
    "2 p= pa= p\uffff= p\u{1f600}= p\u{1f601}=",
    "3 -p -pa -p\uffff -p\u{1f600} -p\u{1f601}",
  ]);
});

test("after a failure the next node is asked for the changes, without a wait", async () => {
  const { items, queries } = await follow(
    2,
    list("one", 4, row("p1", "a", 2)),
    broken,
    delta(4, []),
    delta(5, [row("p2", "b", 5)]),
  );
  expect(items).toEqual(["4 p1=a", "5 p2=b"]);
  expect(queries).toEqual(["", "one 4 30000ms", "one 4 1ms", "one 4 30000ms"]);
});

test("another cluster's list replaces the state, even with a lower index and equal indexes of a key", async () => {
  const { items, queries } = await follow(
    3,
    list("one", 9, row("p1", "a", 2), row("p2", "b", 9)),
    list("two", 2, row("p1", "other", 2)),
    answer("two", 3, { Rows: [], Deleted: ["p1"] }),
  );
  expect(items).toEqual(["9 p1=a p2=b", "2 p1=other -p2", "3 -p1"]);
  expect(queries[2]).toBe("two 2 30000ms");
});

test("an index from a node that names no cluster is not sent with the earlier id", async () => {
  const { queries } = await follow(3, list("one", 9), list(null, 10, row("p1", "a", 10)), list("one", 11));
  expect(queries[2]).toBe("10 30000ms");
});

test("an older answer of the same cluster is dropped, and the whole list is read again", async () => {
  const [old, current] = [row("p1", "old", 2), row("p1", "new", 9)];
  const { items, queries } = await follow(
    2,
    list("one", 9, current),
    list("one", 2, old),
    list("one", 10, current, row("p2", "b", 10)),
  );
  expect(items).toEqual(["9 p1=new", "10 p2=b"]);
  expect(queries[2]).toBe("");
});

test("a cluster that was wiped is followed once a second read confirms its lower index", async () => {
  const { items } = await follow(2, list("one", 9, row("p1", "a", 9)), list("one", 1));
  expect(items).toEqual(["9 p1=a", "1 -p1"]);
});

test.each([
  ["changes that were not asked for", [delta(4, [])]],
  ["changes of another cluster", [list("one", 4), answer("two", 5, { Rows: [], Deleted: [] })]],
  ["deletions that are no keys", [list("one", 4), answer("one", 5, { Rows: [], Deleted: [1] })]],
  ["no rows", [list("one", 4), answer("one", 5, { Deleted: [] })]],
])("an answer with %s ends the loop", async (_, answers) => {
  const changes = scripted(inTurn(...answers)).client.changes("p");
  if (answers.length > 1) await success(changes.next());
  expect(await failure(changes.next())).toMatchObject({ code: "no-node" });
});

test("bad input and a wrong token end the loop", async () => {
  const { client, network } = scripted(problem(401, "unauthorized"));
  expect(() => client.changes("p", { waitMs: -1 })).toThrow("waitMs");
  expect(await failure(client.changes(5 as never).next())).toMatchObject({ code: "bad-key" });
  expect(await failure(client.changes("a//b/").next())).toMatchObject({ code: "unauthorized" });
  expect(network.calls.map(({ query }) => query.get("sent-key"))).toEqual(["a//b/"]);
});

test("one change does not walk through the known entries", () => {
  const view = new ChangesView("p");
  const rows = readEntries(Array.from({ length: 100 }, (_, at) => row(`p${at}`, "a", 2)))!;
  view.take({ state: { cluster: "one", index: 2, rows, deleted: null } });
  const found = { cluster: "one", index: 3, rows: readEntries([row("p7", "b", 3)])!, deleted: ["p8"] };
  const ways = ["keys", "values", "entries", "forEach", Symbol.iterator] as const;
  const spies = ways.map((way) => vi.spyOn(Map.prototype, way as "keys"));
  for (const spy of spies) spy.mockClear();
  const item = view.take({ state: found });
  const walks = spies.flatMap((spy) => spy.mock.calls).length;
  for (const spy of spies) spy.mockRestore();
  expect([describeItem(item!), walks]).toEqual(["3 p7=b -p8", 0]);
});

test.each<[string, boolean, (index: number) => Script]>([
  ["keys come and go", false, (index) => delta(index, [], ["p/brief"])],
  ["unchanged lists name no cluster", true, (index) => list(null, index)],
  ["a node returns early without a change", true, (index) => delta(index, [])],
  ["a cache repeats a deletion", true, () => delta(2, [], ["p/brief"])],
])("if %s, `changes` backs off: %s", async (_name, backsOff, answerAt) => {
  const startedAt = performance.now();
  await follow(2, list("one", 1), ...[2, 3, 4, 5].map(answerAt), list("one", 9, row("p/a", "1", 9)));
  expect(performance.now() > startedAt).toBe(backsOff);
});
