import { expect, test } from "vitest";
import type { StateMachine } from "../../../../shared/replica/state-machine/state-machine.ts";
import { KeyValueStore } from "../../../../shared/store/key-value-store.ts";
import { expiriesOf } from "../../../../shared/store/store-kind.ts";
import { acquire, create, destroy, expire, ONE, step, TWO, transaction } from "../locks/commands.ts";
import type { Bench } from "../support.ts";
import { del, put } from "../support.ts";
import { expireAll, expiring, expiryBench, hookOf, START } from "./support.ts";

const SOON = { inMs: 5000 };
const MOMENT = START + 5000;

test("the moment is the entry's time plus the duration, and reads show it", () => {
  const bench = expiryBench();
  bench.operations([expiring("a", SOON), put("b", "v")]);
  expect(bench.store.get("a")?.expiresAt).toBe(MOMENT);
  expect(bench.store.get("b")).not.toHaveProperty("expiresAt");
  expect(bench.store.list("").map(({ expiresAt }) => expiresAt)).toEqual([MOMENT, undefined]);
  expect(bench.execute(transaction(step("get", "a")))).toMatchObject({ rows: [{ expiresAt: MOMENT }] });
  expect(hookOf(bench).due(MOMENT - 1)).toBeNull();
  expireAll(bench, MOMENT);
  expect([...bench.store.scanKeys("")]).toEqual(["b"]);
});

test("an expiring put is a change even if the key has that value and that moment", () => {
  const bench = expiryBench();
  for (let times = 0; times < 2; times++) bench.operations([expiring("a", { atMs: MOMENT })]);
  expect(bench.store.get("a")).toMatchObject({ modifyRevision: 2, version: 2 });
});

const WRITES: Record<string, (bench: Bench) => unknown> = {
  "a put of the same value": (bench) => bench.operations([put("a", "v")]),
  "SET of the same value": (bench) => bench.command("SET a=v"),
  "CAS to the same value": (bench) => bench.command("CAS a v v"),
  "a transaction's set of the same value": (bench) => bench.execute(transaction(step("set", "a"))),
  "a transaction's cas": (bench) => bench.execute(transaction(step("cas", "a", { index: bench.last }))),
  "an acquire by the holder": (bench) => bench.execute(acquire("a", ONE)),
  "a release": (bench) => bench.execute(transaction(step("unlock", "a", { session: ONE }))),
  "the destruction of the holder's session": (bench) => bench.execute(destroy(ONE)),
  "the expiry of the holder's session": (bench) => bench.execute(expire(ONE)),
  "a restore": (bench) => bench.storage.transactionSync(() => bench.store.beginNewCluster(++bench.last)),
};

/** Returns a store whose key `a` is locked by session ONE, and expires. */
function withLockedKey(): Bench {
  const bench = expiryBench();
  bench.execute(create(ONE, { ttlMs: 10_000 }));
  bench.execute(acquire("a", ONE));
  bench.operations([expiring("a", SOON)]);
  return bench;
}

test.for(Object.keys(WRITES))(
  "%s removes the expiry, and a deletion that is under way misses the key",
  (name) => {
    const bench = withLockedKey();
    bench.flush();
    const late = hookOf(bench).due(MOMENT)!;
    WRITES[name]!(bench);
    expect(bench.store.get("a")?.modifyRevision).toBe(bench.last);
    expect(hookOf(bench).nextAt).toBeNull();
    bench.execute(late);
    expect(bench.store.get("a")).not.toBeNull();
    expect(bench.store.get("a")).not.toHaveProperty("expiresAt");
  },
);

test("writes that fail keep the expiry", () => {
  const bench = withLockedKey();
  bench.execute(create(TWO));
  bench.execute(acquire("a", TWO));
  bench.command("CAS a other v");
  bench.operations([put("a", "new"), del("", { recurse: true }), put("b", "", { cas: 1 })], true);
  bench.execute(transaction(step("set", "a"), step("get", "absent")));
  expect(bench.store.get("a")).toMatchObject({ expiresAt: MOMENT, session: ONE, modifyRevision: 3 });
  expect(hookOf(bench).nextAt).toBe(MOMENT);
});

test("an expiry frees a lock", () => {
  const bench = withLockedKey();
  bench.execute(create(TWO));
  expireAll(bench, MOMENT);
  bench.execute(acquire("a", TWO));
  expect(bench.store.get("a")?.session).toBe(TWO);
});

test("only a key's final state in a batch counts", () => {
  const bench = expiryBench();
  const later = { inMs: 9000 };
  bench.operations([expiring("a", SOON), put("a", "v"), expiring("b", SOON), expiring("b", later)]);
  expect(hookOf(bench).nextAt).toBe(START + 9000);
  expireAll(bench, START + 9000);
  expect([...bench.store.scanKeys("")]).toEqual(["a"]);
});

test("a full store accepts the deletion, and one key that was written meanwhile does not keep the others", () => {
  const bench = expiryBench();
  bench.operations([expiring("a", SOON), expiring("b", SOON)]);
  const command = hookOf(bench).due(MOMENT)!;
  expect(bench.store.deletes(command.schema, command.bytes)).toBe(true);
  bench.operations([expiring("a", { inMs: 9000 })]);
  for (let times = 0; times < 2; times++) bench.execute(command);
  expect([...bench.store.scanKeys("")]).toEqual(["a"]);
});

test("a subclass runs expiries, a copy of the store's fields does not, and a closed store has none", () => {
  expect(expiriesOf(new (class extends KeyValueStore {})())?.nextAt).toBeNull();
  expect(expiriesOf({ ...new KeyValueStore() } as unknown as StateMachine)).toBeUndefined();
  const bench = withLockedKey();
  bench.store.close();
  expect([hookOf(bench).nextAt, hookOf(bench).due(MOMENT)]).toEqual([null, null]);
});
