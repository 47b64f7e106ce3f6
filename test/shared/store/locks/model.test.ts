import { expect, test } from "vitest";
import { IncomingTables } from "../../../../shared/node/snapshots/incoming-tables.ts";
import type { Command } from "../../../../shared/node/state-machine/command.ts";
import { LEVEL_WITH_LOCKS } from "../../../../shared/raft/level.ts";
import { writeMeta } from "../../../../shared/storage/meta.ts";
import { SCHEMA_VERSION } from "../../../../shared/storage/schema.ts";
import { delayTimer } from "../../../../shared/store/locks/session-timers.ts";
import type { TransactionStep, TransactionResult } from "../../../../shared/store/locks/transaction.ts";
import { VERBS } from "../../../../shared/store/locks/transaction.ts";
import { Random } from "../../../../sim/random.ts";
import { seeds } from "../../../support/seed.ts";
import { Bench, del, utf8 } from "../support.ts";
import { create, destroy, expire, sessionId, step, transaction } from "./commands.ts";
import { LockModel, rowOf } from "./model.ts";

/** Stores with different limits, which flush, crash, compact and are copied at random, must all do what the model does. */

const SEEDS = Number(process.env.LOCK_SEEDS ?? 8);
const KEYS = ["a", "a/1", "a/2", "a/2/x", "a/\0", "b/1", "b/é", "c"];
const PREFIXES = ["", "a/", "a/2", "b/", "c", "d"];

function anyStep(random: Random, model: LockModel): TransactionStep {
  const verb = random.pick(random.chance(0.5) ? VERBS : (["lock", "set"] as const));
  const key = random.pick(verb.endsWith("tree") ? PREFIXES : KEYS);
  const { modifyRevision, session } = model.get(key);
  return step(verb, key, {
    value: utf8(random.pick(["", "x", "x", "x", "y"])),
    index: random.chance(0.8) ? modifyRevision : 1,
    session: (random.chance(0.7) && session) || sessionId(random.int(1, 3)),
    ...(random.chance(0.1) && random.pick([{ flags: 7 }, { exactFlags: "18446744073709551615" }])),
  });
}

function sessionCommand(random: Random, model: LockModel): Command {
  const id = sessionId(random.int(1, 3));
  if (random.chance(0.5)) {
    const terms = {
      behavior: random.pick(["release", "delete"] as const),
      lockDelayMs: random.pick([0, 1000]),
    };
    model.create(id, terms);
    return create(id, { ...terms, ttlMs: 1000 });
  }
  if (random.chance(0.5)) {
    model.endDelay(id);
    return expire(delayTimer(id));
  }
  model.end(id);
  return random.pick([destroy, expire])(id);
}

function applyAny(random: Random, model: LockModel, bench: Bench): void {
  model.index++;
  const first = anyStep(random, model);
  if (random.chance(0.3)) bench.execute(sessionCommand(random, model));
  else if (["set", "delete", "delete-tree"].includes(first.verb) && random.chance(0.5)) {
    model.transact([first]);
    const recurse = first.verb === "delete-tree";
    bench.operations([
      first.verb === "set" ? { ...first, type: "put", cas: null } : del(first.key, { recurse }),
    ]);
  } else {
    const steps = [first, ...Array.from({ length: random.pick([0, 1, 2, 5]) }, () => anyStep(random, model))];
    const { rows, errors, token } = bench.execute(transaction(...steps)) as TransactionResult;
    expect({ rows: rows.map(rowOf), refused: errors.map(({ position }) => position), token }).toEqual(
      model.transact(steps),
    );
  }
}

/** Replaces the store's tables by a copy, which is read while entries are applied. */
function startFromCopy(bench: Bench, meanwhile: () => void): void {
  const copy = bench.store.copy();
  const early = [...copy.early];
  meanwhile();
  const { durable } = bench;
  const late = copy.late();
  meanwhile();
  const incoming = new IncomingTables(bench.storage.sql);
  for (const rows of [...early, ...late]) incoming.add(rows);
  incoming.replaceOwn(copy.tables);
  bench.durable = durable;
  // A copy comes without the sums over its keys, and the table `meta` of a node says so.
  const { sql } = bench.storage;
  sql.exec("CREATE TABLE meta (key TEXT PRIMARY KEY, value, checksum INTEGER)");
  for (const key of ["id", "storeId"] as const) writeMeta(sql, key, "A");
  for (const key of ["schemaVersion", "boot", "applied"] as const) writeMeta(sql, key, SCHEMA_VERSION);
  bench.crash();
  sql.exec("DROP TABLE meta");
}

function expectSame({ store }: Bench, model: LockModel): void {
  const rows = model.under("");
  expect(store.list("").map(rowOf)).toEqual(rows);
  const held = rows.filter(({ session }) => session !== "").map(({ key, session }) => [key, session]);
  const taken = [...store.takenKeys()].flatMap((one) => (one ? [[one.key, one.session.id]] : []));
  expect(taken.sort()).toEqual([...held, ...model.delayed].sort());
  const timers = new Set([...model.sessions.keys(), ...[...model.delayed.values()].map(delayTimer)]);
  expect(new Set(store.leaderTimers?.running.keys())).toEqual(timers);
}

test.for(seeds(SEEDS))("seed %i", (seed) => {
  const random = new Random(seed, "locks");
  const deletedKeys = random.pick([0, 1, 1000]);
  const limits = { dirtyKeys: random.pick([1, 4, 1000]), keysPerFlush: random.pick([1, 512]), deletedKeys };
  const bench = new Bench({ ...limits, deletedKeysForOlder: deletedKeys }).atLevel(LEVEL_WITH_LOCKS);
  const model = new LockModel();
  const applySome = () => {
    for (let left = random.int(1, 6); left > 0; left--) {
      applyAny(random, model, bench);
      if (random.chance(0.3)) bench.flush();
    }
  };
  for (let round = 0; round < 80; round++) {
    const [list, listed] = [bench.store.scan(""), model.under("")];
    applySome();
    while (random.chance(0.4)) bench.compact();
    if (random.chance(0.1)) bench.forget(bench.durable);
    expect([...list].map(rowOf)).toEqual(listed);
    if (random.chance(0.15)) bench.crash();
    if (random.chance(0.04)) startFromCopy(bench, applySome);
    expectSame(bench, model);
  }
});
