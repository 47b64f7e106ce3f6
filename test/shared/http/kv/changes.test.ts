import { describe, expect, onTestFinished, test, vi } from "vitest";
import { createHandler } from "../../../../shared/http/handler.ts";
import type { HandlerOptions } from "../../../../shared/http/handler-options.ts";
import { CLUSTER_VERSION_WITH_TRIMMING } from "../../../../shared/raft/cluster-version.ts";
import { changesOf } from "../../../../shared/store/key-space/store-changes.ts";
import { KeyValueStore } from "../../../../shared/store/key-value-store.ts";
import { batchesOf } from "../../store/lists/support.ts";
import { del, put } from "../../store/support.ts";
import type { OpenFace } from "../support.ts";
import { FACES } from "../support.ts";
import type { KvReply, Row } from "./support.ts";
import { Kv, SoloNode } from "./support.ts";

interface Changes {
  readonly Rows: Row[];
  readonly Deleted: string[];
}

const NOTHING = { Rows: [], Deleted: [] };

/** Opens a node of the cluster `c`, with the keys `p/a`, `p/b` and `q`. */
async function opened(open: OpenFace, solo = new SoloNode({}, 1000), options: HandlerOptions = {}) {
  const bench = solo.bench.atClusterVersion(CLUSTER_VERSION_WITH_TRIMMING);
  bench.operations([put("p/a", "1"), put("p/b", "2"), put("q", "3")]);
  const kv = await Kv.open(open, solo, options);
  onTestFinished(() => kv.close());
  return {
    kv,
    solo,
    bench,
    start: bench.last,
    changesAfter: (index: number, more = "", prefix = "p/") =>
      kv.call<Changes>("GET", `/${prefix}?recurse&changes=c&index=${index}${more}`),
    untilWaiting: (count = 1) => expect.poll(() => solo.waits.count, { interval: 2 }).toBe(count),
    fill(keys: readonly string[], value = "v"): number {
      for (const some of batchesOf([...keys], 500)) bench.operations(some.map((key) => put(key, value)));
      bench.flush();
      return bench.last;
    },
    /** Deletes a key outside the prefix, and removes all tombstones. */
    forget(): void {
      const keys = numbered("gone/", 10);
      bench.operations(keys.map((key) => put(key, "v")));
      bench.operations(keys.map((key) => del(key)));
      bench.flush();
      while (!bench.removeTombstones(bench.last));
    },
  };
}

function numbered(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `${prefix}${String(at).padStart(5, "0")}`);
}

const named = ({ body }: KvReply<Changes>) => [body.Rows.map(({ Key }) => Key), body.Deleted];
const listed = ({ body }: KvReply) => (body as Row[]).map(({ Key }) => Key);

describe.each(FACES)("a prefix's changes, through %s", (_, open) => {
  test("the first answer is the plain list, with the cluster's id and the store's index", async () => {
    const { kv, bench } = await opened(open);
    await kv.put("/q", "4");
    const first = await kv.get("/p/?recurse&changes");
    expect(first.text).toBe((await kv.get("/p/?recurse")).text);
    expect([first.headers.get("raft-cluster"), first.index]).toEqual(["c", bench.last]);
    const none = await kv.get("/none/?recurse&changes");
    expect([none.status, none.headers.get("raft-cluster"), none.index]).toEqual([404, "c", bench.last]);
    expect(listed(await kv.get("/p/?recurse&changes=c"))).toEqual(["p/a", "p/b"]);
  });

  test.each(["unflushed", "flushed", "reopened"])(
    "names the net changes, in byte order (%s)",
    async (state) => {
      const { kv, bench, start, changesAfter } = await opened(open);
      bench.operations([
        put("p/\u{10000}", "x"),
        put("p/\uffff", "x"),
        put("p/c", "x"),
        del("p/a"),
        del("p/b"),
      ]);
      bench.operations([put("p/a", "again"), del("p/c"), put("p", "outside"), del("q")]);
      if (state !== "unflushed") bench.flush();
      if (state === "reopened") bench.store.open(bench.storage, bench.last);
      const reply = await changesAfter(start);
      expect(reply.body).toEqual({ Rows: (await kv.get("/p/?recurse")).body, Deleted: ["p/b", "p/c"] });
      expect([reply.headers.get("raft-cluster"), reply.index]).toEqual(["c", bench.last]);
    },
  );

  test("blocks until the prefix changes, after a linearizable read", async () => {
    const { kv, solo, start, changesAfter, untilWaiting } = await opened(open);
    const reply = changesAfter(start);
    await untilWaiting();
    expect(solo.api.asked.map(({ what }) => what)).toEqual(["read"]);
    await kv.put("/q", "4");
    expect(solo.waits.count).toBe(1);
    await kv.put("/p/b", "5");
    expect(named(await reply)).toEqual([["p/b"], []]);
  });

  test("a wait without a change answers nothing, whatever was forgotten meanwhile", async () => {
    const { solo, bench, start, changesAfter, untilWaiting, forget } = await opened(open);
    const reply = changesAfter(start, "&wait=1s");
    await untilWaiting();
    forget();
    solo.pass(1000);
    expect(await reply).toMatchObject({ body: NOTHING, index: bench.last });
  });

  test("a change comes alone, although other deletions were forgotten during the wait", async () => {
    const { bench, start, changesAfter, untilWaiting, forget } = await opened(open);
    const reply = changesAfter(start);
    await untilWaiting();
    forget();
    bench.operations([del("p/a")]);
    bench.operations([put("p/c", "v")]);
    expect(named(await reply)).toEqual([["p/c"], ["p/a"]]);
  });

  test("a change between the end of the wait and the answer is not lost", async () => {
    const { solo, bench, start, changesAfter, untilWaiting } = await opened(open);
    const reply = changesAfter(start, "&wait=1s");
    await untilWaiting();
    solo.pass(1000);
    bench.operations([del("p/a")]);
    expect(named(await reply)).toEqual([[], ["p/a"]]);
  });

  test("a snapshot that arrives during the wait shows all its changes", async () => {
    const { bench, start, changesAfter, untilWaiting } = await opened(open);
    bench.flush();
    const reply = changesAfter(start);
    await untilWaiting();
    const { store } = bench;
    store.close();
    bench.crash();
    bench.operations([del("p/a")]);
    bench.operations([put("q", "4")]);
    bench.flush();
    store.open(bench.storage, bench.last);
    expect(named(await reply)).toEqual([[], ["p/a"]]);
  });

  test("answers with the list at once if it cannot tell the changes", async () => {
    const { kv, bench, start, changesAfter, forget } = await opened(open);
    const replies = [
      await kv.get(`/p/?recurse&changes=other&index=${start}`),
      await changesAfter(start + 1),
      await changesAfter(0),
      await changesAfter(start - 1, "&stale"),
    ];
    forget();
    replies.push(await changesAfter(start));
    for (const reply of replies) {
      expect(listed(reply)).toEqual(["p/a", "p/b"]);
      expect(reply.headers.get("raft-cluster")).toBe("c");
    }
    expect(await changesAfter(start, "", "gone/")).toMatchObject({ status: 404, index: bench.last });
  });

  test("answers with the list for an index from before a restore", async () => {
    const { bench, start, changesAfter } = await opened(open, new SoloNode({ firstIndex: 1000 }));
    const reply = await changesAfter(start);
    expect([listed(reply), reply.index]).toEqual([["p/a", "p/b"], 1000]);
    bench.last = 1000;
    bench.operations([del("p/a")]);
    expect(named(await changesAfter(reply.index))).toEqual([[], ["p/a"]]);
  });

  test("answers with the list above 4 MiB", { tags: "long" }, async () => {
    const { bench, start, changesAfter } = await opened(open);
    for (const key of numbered("p/", 4)) bench.operations([put(key, new Uint8Array(786_000))]);
    expect((await changesAfter(start)).body.Rows).toHaveLength(4);
    bench.operations([put("p/more", new Uint8Array(2000))]);
    expect((await changesAfter(start)).body).toHaveLength(7);
  });

  test("without an id it blocks as a list does", async () => {
    const { kv, start, untilWaiting } = await opened(open);
    const reply = kv.get(`/p/?recurse&changes&index=${start}`);
    await untilWaiting();
    await kv.delete("/p/a");
    expect(listed(await reply)).toEqual(["p/b"]);
  });

  test("is ignored without ?recurse, and beside ?keys", async () => {
    const { kv } = await opened(open);
    expect(listed(await kv.get("/p/a?changes=c&index=1"))).toEqual(["p/a"]);
    expect((await kv.get("/p/?recurse&keys&changes=c&index=1")).body).toEqual(["p/a", "p/b"]);
  });

  test("shows a lock's new holder, and what the end of a session does to its keys", async () => {
    const { kv, changesAfter } = await opened(open, new SoloNode({ renew: async () => undefined }));
    const session = async (Behavior: string): Promise<string> =>
      JSON.parse((await kv.face.call("PUT", "/v1/session/create", JSON.stringify({ Behavior }))).text).ID;
    const [releases, deletes] = [await session("release"), await session("delete")];
    const { index } = await kv.get("/p/?recurse&changes");
    await kv.put(`/p/a?acquire=${releases}`, "1");
    await kv.put(`/p/b?acquire=${deletes}`, "2");
    const held = await changesAfter(index);
    expect(held.body.Rows).toMatchObject([{ Session: releases }, { Session: deletes }]);
    for (const id of [releases, deletes]) await kv.face.call("PUT", `/v1/session/destroy/${id}`);
    expect((await changesAfter(held.index)).body).toEqual({
      Rows: (await kv.get("/p/a")).body,
      Deleted: ["p/b"],
    });
  });
});

describe("a prefix's changes", () => {
  const open = FACES[0]![1];

  test.for(["", "p/", "p/x/"])(
    "name each key of the deleted prefix %j",
    { tags: "long" },
    async (deleted) => {
      const { bench, changesAfter, fill, untilWaiting } = await opened(open);
      const keys = numbered("p/x/", 1500);
      const index = fill(keys);
      const reply = changesAfter(index);
      await untilWaiting();
      bench.operations([del(deleted, { recurse: true }), put(keys[1400]!, "again")]);
      const expected = [
        [keys[1400]],
        [...(deleted === "p/x/" ? [] : ["p/a", "p/b"]), ...keys.toSpliced(1400, 1)],
      ];
      expect(named(await reply)).toEqual(expected);
      // Flushes sweep the range tombstone.
      for (let flushes = 0; flushes < 3; flushes++) {
        bench.flush();
        expect(named(await changesAfter(index))).toEqual(expected);
      }
      expect(bench.rows("prefix_deletions")).toEqual([]);
    },
  );

  test("cost no scan of the prefix, while other keys change", { tags: "long" }, async () => {
    const { bench, changesAfter, fill, untilWaiting } = await opened(open);
    const index = fill(numbered("p/", 20_000));
    const watched = changesAfter(index);
    await untilWaiting();
    fill(numbered("other/", 3000));
    fill(["p/10000"], "new");
    const exec = vi.spyOn(bench.storage.sql, "exec");
    expect((await watched).bytes.length).toBeLessThan(200);
    // The one query reads the value.
    expect(exec.mock.calls.length).toBeLessThanOrEqual(1);
    bench.store.open(bench.storage, bench.last);
    exec.mockClear();
    expect(named(await changesAfter(index))).toEqual([["p/10000"], []]);
    expect(exec.mock.calls.length).toBeLessThan(20);
  });

  test("are read once for all watchers of a prefix, from whichever index they wait", async () => {
    const { bench, changesAfter, fill, untilWaiting } = await opened(open);
    const replies = numbered("other/", 20).map((key) => changesAfter(fill([key])));
    await untilWaiting(20);
    const get = vi.spyOn(changesOf(bench.store)!, "get");
    bench.operations([put("p/a", "new")]);
    for (const reply of replies) expect(named(await reply)).toEqual([["p/a"], []]);
    expect(get).toHaveBeenCalledTimes(1);
  });

  test("are those of one moment, although keys change while they are read", async () => {
    const { bench, start, changesAfter, fill } = await opened(open);
    const keys = numbered("p/", 1500);
    fill(keys);
    let turns = 0;
    const write = (): void => {
      bench.operations([put(keys[0]!, `${++turns}`), put(keys[1499]!, `${turns}`), del(keys[turns]!)]);
      next = setImmediate(write);
    };
    let next = setImmediate(write);
    const { body, index } = await changesAfter(start).finally(() => clearImmediate(next));
    expect(body.Deleted.length).toBeGreaterThan(1);
    expect([body.Rows[0]!.ModifyIndex, body.Rows.at(-1)!.ModifyIndex]).toEqual([index, index]);
    expect(body.Deleted).toEqual(keys.slice(1, 1 + Number(atob(body.Rows[0]!.Value))));
  });

  test.each([
    [5, { Rows: [{ Key: "p/a", Value: btoa("5") }], Deleted: [] }],
    [6, [{ Key: "p/a", Value: btoa("6") }, { Key: "p/b" }]],
  ])("come as a list only if writers overtake all six rounds: %i writes", async (count, expected) => {
    const { bench, start, changesAfter } = await opened(open);
    bench.operations([put("p/a", "0")]);
    const changes = changesOf(bench.store)!;
    const { get } = changes;
    let writes = 0;
    vi.spyOn(changes, "get").mockImplementation((key) => {
      const found = get(key);
      if (writes < count) bench.operations([put(key, `${++writes}`)]);
      return found;
    });
    expect(await changesAfter(start)).toMatchObject({ body: expected, index: bench.last });
  });

  test("come as a list from a subclass with lists of its own", async () => {
    class Hiding extends KeyValueStore {
      override openList(): ReturnType<KeyValueStore["openList"]> {
        return super.openList("p/b");
      }
    }
    const { solo, bench } = await opened(open);
    bench.flush();
    const subclass = new Hiding();
    subclass.open(bench.storage, bench.last);
    const handler = createHandler(solo.api, subclass);
    const reply = await handler(new Request("http://n/v1/kv/p/?recurse&changes=c&index=1"));
    expect(await reply.json()).toMatchObject([{ Key: "p/b" }]);
  });
});
