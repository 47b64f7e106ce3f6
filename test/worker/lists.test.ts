import { runInDurableObject } from "cloudflare:test";
import { expect, it } from "vitest";
import { ListJson } from "../../shared/http/kv/list-json.ts";
import { NO_PROBE_HEADER } from "../../shared/protocol/no-probe.ts";
import { LogStore } from "../../shared/storage/log-store.ts";
import {
  SMALL_ENTRIES_AT_ONCE,
  SMALL_ENTRY_BYTES,
  smallEntriesAt,
} from "../../shared/storage/small-entries.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../shared/store/commands/operations.ts";
import { KeyValueStore } from "../../shared/store/key-value-store.ts";
import { EDGE_STORE_LIMITS } from "../../worker/config/defaults.ts";
import { MEMBER_CACHE_BYTES } from "../../worker/groups/defaults.ts";
import { command } from "../shared/storage/entries.ts";
import { batchesOf, hashedIds } from "../shared/store/lists/support.ts";
import { until } from "../support/until.ts";
import { ask, leaderOf, post, testEnv } from "./support/cluster.ts";
import type { StorageCounts } from "./support/counted-storage.ts";
import { countStorage } from "./support/counted-storage.ts";

function counted(storage: DurableObjectStorage): StorageCounts {
  const counts = {
    transactions: 0,
    rowsRead: 0,
    rowsWritten: 0,
    alarmsSet: 0,
    alarmsDeleted: 0,
    alarmAt: null,
  };
  countStorage(storage, counts);
  return counts;
}

it("with a small cache, listing keys reads as many rows after an unsorted import as after a sorted import", async () => {
  const rowsAfter = (name: string, keys: readonly string[]) =>
    runInDurableObject(testEnv.PLAIN.getByName(name), async (_, { storage }) => {
      const log = LogStore.open(storage, { id: "A", mintStoreId: () => "a1" });
      const store = new KeyValueStore({ ...EDGE_STORE_LIMITS, cachedBytes: MEMBER_CACHE_BYTES });
      store.open(storage, 0);
      const value = new Uint8Array(400);
      const entries = batchesOf(keys, 400).map((batch, at) => {
        const operations = batch.map((key) => ({ type: "put", key, value, flags: 0, cas: null }) as const);
        const entry = command(at + 1, 1, encodeOperations({ atomic: false, operations }));
        return { ...entry, data: { ...entry.data, schema: OPERATIONS_SCHEMA } };
      });
      storage.transactionSync(() => {
        log.saveHardState({ term: 1, votedFor: null });
        for (const entry of log.append(entries)) store.apply(entry);
        store.flush();
      });
      const counts = counted(storage);
      expect(store.list("")).toHaveLength(keys.length);
      await Promise.resolve();
      return counts.rowsRead;
    });
  const keys = hashedIds(4000);
  expect(await rowsAfter("unsorted", keys)).toBeLessThan(2 * (await rowsAfter("sorted", keys.toSorted())));
});

// `smallEntriesAt` hides a refused statement, so a list would only get slower.
it("a Durable Object reads a full statement of small entries with any bytes", async () => {
  await runInDurableObject(testEnv.PLAIN.getByName("small-entries"), (_, { storage }) => {
    const log = LogStore.open(storage, { id: "A", mintStoreId: () => "a1" });
    const bodies = Array.from({ length: SMALL_ENTRIES_AT_ONCE }, (_, number) =>
      new Uint8Array(SMALL_ENTRY_BYTES - number).map((_, at) => at * number),
    );
    storage.transactionSync(() => {
      log.saveHardState({ term: 1, votedFor: null });
      log.append(bodies.map((body, at) => command(at + 1, 1, body)));
    });
    const indexes = bodies.map((_, at) => at + 1);
    expect(smallEntriesAt(storage.sql, indexes).map(({ data }) => data.bytes.join())).toEqual(
      bodies.map(String),
    );
  });
});

it("in workerd, a character of several bytes stays whole when a list's buffer grows", () => {
  for (const name of ["é", "€€€", "😀😀😀", "a😀😀", "ab😀", "abc😀"].map((part) => part.repeat(150_001))) {
    const json = new ListJson();
    json.name(name);
    expect(new TextDecoder().decode(json.finish()) === `"${name}"`).toBe(true);
  }
});

it("watchers of a long list at a Durable Object share one scan", async () => {
  await leaderOf();
  const ops = hashedIds(800).map((id) => ({ put: `p/${id}`, value: "v".repeat(300) }));
  expect((await post("/v1/kv", { ops })).status).toBe(200);
  const index = (await ask("/A/v1/kv/p/?keys")).headers.get("x-consul-index");
  const replies = Array.from({ length: 20 }, () => ask(`/A/v1/kv/p/?recurse&index=${index}`));
  await until(
    "all wait",
    async () => (await ask("/A/metrics")).text.includes("waiting_for_change 20\n") || undefined,
  );
  const { openList } = KeyValueStore.prototype;
  let scans = 0;
  KeyValueStore.prototype.openList = function (prefix) {
    scans++;
    return openList.call(this, prefix);
  };
  try {
    await ask("/v1/kv/p/new", { method: "PUT", body: "v" });
    const lengths = (await Promise.all(replies)).map((reply) => reply.json<unknown[]>().length);
    expect([lengths, scans]).toEqual([Array(20).fill(801), 1]);
  } finally {
    KeyValueStore.prototype.openList = openList;
  }
});

it("Durable Objects send a header that tells clients not to probe them", async () => {
  await leaderOf();
  for (const path of ["/v1/kv/absent", "/B/v1/kv/?keys", "/C/health"]) {
    expect((await ask(path)).headers.has(NO_PROBE_HEADER), path).toBe(true);
  }
});
