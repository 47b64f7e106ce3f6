import { expect, test } from "vitest";
import type { Client } from "../../../../shared/client/client.ts";
import { twoClients } from "../lock/support.ts";

const MISSING = { ok: false, modifyIndex: 0, code: "cas-failed" };

/** Returns a cluster with the keys `a`, `b` and `c` at `index`. The key `gone` had that index too. */
async function stage() {
  const cluster = await twoClients();
  const { client, get } = cluster;
  const { results } = await get(client.batch(["a", "b", "c", "gone"].map((put) => ({ put, value: put }))));
  await get(client.delete("gone"));
  return { ...cluster, index: results[0]!.modifyIndex, keys: () => get(client.keys("")) };
}

test("a delete of a missing key fails only with a `cas` above 0", async () => {
  const { client, get, index } = await stage();
  expect(await get(client.delete("gone", { cas: index }))).toEqual(MISSING);
  expect(await get(client.delete("gone", { cas: 0 }))).toEqual({ ok: true, modifyIndex: 0 });
  expect(await get(client.delete("gone"))).toEqual({ ok: true, modifyIndex: 0 });
  const alone = client.batch([{ delete: "gone", cas: index }], { atomic: true });
  expect(await get(alone)).toEqual({ ok: false, results: [MISSING] });
  expect((await get(client.txn([{ verb: "delete-cas", key: "gone", index: 0 }]))).ok).toBe(true);
});

test("a batch is `ok` only if every operation was applied", async () => {
  const { client, get, index, keys } = await stage();
  const deletes = ["a", "gone"].map((key) => ({ delete: key, cas: index }));
  expect(await get(client.batch(deletes))).toMatchObject({ ok: false, results: [{ ok: true }, MISSING] });
  expect((await get(client.batch([{ put: "b", value: "", cas: 0 }]))).ok).toBe(false);
  expect((await get(client.batch([{ delete: "b", cas: index }, { delete: "gone" }]))).ok).toBe(true);
  expect(await keys()).toEqual(["c"]);
});

test("a missing key rolls an atomic batch back, and the results keep their positions", async () => {
  const { client, get, index, keys } = await stage();
  const run = (key: string) =>
    get(
      client.batch(
        [
          { delete: "a", cas: index },
          { put: "new", value: "1" },
          { delete: key, cas: index },
        ],
        {
          atomic: true,
        },
      ),
    );
  const kept = { ok: false, code: "rolled-back" };
  expect(await run("gone")).toEqual({
    ok: false,
    results: [{ ...kept, modifyIndex: index }, { ...kept, modifyIndex: 0 }, MISSING],
  });
  expect(await keys()).toEqual(["a", "b", "c"]);
  const done = await run("b");
  const { modifyIndex } = (await get(client.get("new")))!;
  expect(done).toEqual({ ok: true, results: Array(3).fill({ ok: true, modifyIndex }) });
  expect(await keys()).toEqual(["c", "new"]);
});

test("a missing key rolls a transaction back, and each error has the caller's position", async () => {
  const { client, get, index, keys } = await stage();
  const { ok, errors } = await get(
    client.txn([
      { verb: "delete-cas", key: "a", index },
      { verb: "delete-cas", key: "gone", index },
      { verb: "delete-cas", key: "b", index: index + 1 },
      { verb: "check-not-exists", key: "c" },
    ]),
  );
  expect([ok, errors.map(({ operation }) => operation)]).toEqual([false, [1, 2, 3]]);
  expect(errors[1]!.message).toBe('failed to delete key "b", index is stale');
  expect(await keys()).toEqual(["a", "b", "c"]);
});

test("`delete-cas` adds no entry to a transaction's result", async () => {
  const { client, get, index } = await stage();
  const { entries } = await get(
    client.txn([
      { verb: "get-tree", key: "" },
      { verb: "delete-cas", key: "c", index },
      { verb: "get", key: "a" },
    ]),
  );
  expect(entries.map((entry) => entry.text())).toEqual(["a", "b", "c", "a"]);
});

test("a node's error names the caller's operation", async () => {
  const { client, get, index } = await stage();
  const unknown = { verb: "add", key: "b" } as never;
  await expect(get(client.txn([{ verb: "delete-cas", key: "a", index }, unknown]))).rejects.toThrow(
    /operation 1\b/,
  );
});

test("guarded deletes that exceed the limit are refused with the reason", async () => {
  const { client, index } = await stage();
  const operations = Array(65).fill({ verb: "delete-cas", key: "a", index });
  await expect(client.txn(operations)).rejects.toThrow("counts as two");
});

test("guarded deletes work on a full disk", async () => {
  const { client, get, index, keys, world } = await stage();
  const machine = world.leader;
  machine.crash();
  machine.disk = { used: 9.5e9, quota: 1e10, free: 5e10 };
  await machine.start();
  await world.run(500);
  await expect(get(client.put("a", "", { cas: index }))).rejects.toMatchObject({ code: "storage-full" });
  const both = (key: string): ReturnType<Client["batch"]> =>
    get(
      client.batch(
        ["a", key].map((name) => ({ delete: name, cas: index })),
        { atomic: true },
      ),
    );
  expect(await both("gone")).toEqual({
    ok: false,
    results: [{ ok: false, modifyIndex: index, code: "rolled-back" }, MISSING],
  });
  const done = await both("b");
  const modifyIndex = world.leader.store.lastChange;
  expect(done).toEqual({ ok: true, results: Array(2).fill({ ok: true, modifyIndex }) });
  expect((await get(client.txn([{ verb: "delete-cas", key: "c", index }]))).ok).toBe(true);
  expect(await keys()).toEqual([]);
});
