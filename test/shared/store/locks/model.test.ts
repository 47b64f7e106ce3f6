import { expect, test } from "vitest";
import { IncomingTables } from "../../../../shared/node/snapshots/incoming-tables.ts";
import { LEVEL_WITH_LOCKS } from "../../../../shared/raft/level.ts";
import { writeMeta } from "../../../../shared/storage/meta.ts";
import { SCHEMA_VERSION } from "../../../../shared/storage/schema.ts";
import type { SessionCommand } from "../../../../shared/store/commands/session-command.ts";
import type { TransactionResult, TransactionStep } from "../../../../shared/store/commands/transaction.ts";
import { VERBS } from "../../../../shared/store/commands/transaction.ts";
import type { StoredKey } from "../../../../shared/store/keys/stored-key.ts";
import { delayTimer } from "../../../../shared/store/locks/session-timers.ts";
import { Random } from "../../../../sim/random.ts";
import type { LockList } from "../../../../sim/workloads/locks/operation.ts";
import { ReferenceLocks } from "../../../../sim/workloads/locks/reference.ts";
import { seeds } from "../../../support/seed.ts";
import { Bench, del, text, utf8 } from "../support.ts";
import { sessionCommand, sessionId, step, transaction } from "./commands.ts";

/** Compares stores with various limits to the reference model, under random flushes, crashes, compactions and snapshots. */

const SEEDS = Number(process.env.LOCK_SEEDS ?? 8);
const KEYS = ["a", "a/1", "a/2", "a/2/x", "a/\0", "b/1", "b/é", "c"];
const PREFIXES = ["", "a/", "a/2", "b/", "c", "d"];

/** Normalises a key's row for comparison. Drops `acquiredAt`, which only the reference model has. */
function rowOf(row: StoredKey & { readonly acquiredAt?: number }) {
  const { value, flags, exactFlags, session = "", lockIndex = 0, acquiredAt: _, ...rest } = row;
  return { ...rest, value: text(value), flags: exactFlags ?? String(flags), session, lockIndex };
}

/** Normalises a result for comparison. Drops error messages, which the reference model lacks. */
function resultOf(result: unknown) {
  const { rows, errors, token } = result as TransactionResult;
  return { rows: rows.map(rowOf), errors: errors.map(({ position, code }) => ({ position, code })), token };
}

function read(model: ReferenceLocks, verb: "get-or-empty" | "get-tree", key: string) {
  return resultOf(model.execute({ type: "transaction", steps: [step(verb, key)] })).rows;
}

function anyStep(random: Random, model: ReferenceLocks): TransactionStep {
  const verb = random.pick(random.chance(0.5) ? VERBS : (["lock", "set"] as const));
  const key = random.pick(verb.endsWith("tree") ? PREFIXES : KEYS);
  const { modifyRevision, session } = read(model, "get-or-empty", key)[0]!;
  return step(verb, key, {
    value: utf8(random.pick(["", "x", "x", "x", "y"])),
    index: random.chance(0.8) ? modifyRevision : 1,
    session: (random.chance(0.7) && session) || sessionId(random.int(1, 3)),
    ...(random.chance(0.1) && random.pick([{ flags: 7 }, { exactFlags: "18446744073709551615" }])),
  });
}

function anySessionCommand(random: Random): SessionCommand {
  const id = sessionId(random.int(1, 3));
  if (random.chance(0.5)) {
    const behavior = random.pick(["release", "delete"] as const);
    const times = { ttlMs: 1000, lockDelayMs: random.pick([0, 1000]) };
    return { type: "create", session: { id, name: "", node: "", owner: "", ttl: "", behavior, ...times } };
  }
  if (random.chance(0.5)) return { type: "expire", timers: [delayTimer(id)] };
  return random.pick<SessionCommand>([
    { type: "destroy", id },
    { type: "expire", timers: [id] },
  ]);
}

function applyAny(random: Random, model: ReferenceLocks, bench: Bench): void {
  const index = bench.last + 1;
  const first = anyStep(random, model);
  if (random.chance(0.3)) {
    const command = anySessionCommand(random);
    const expected = model.execute(command, index);
    expect({ result: bench.execute(sessionCommand(command)) }).toMatchObject({ result: expected });
  } else if (["set", "delete", "delete-tree"].includes(first.verb) && random.chance(0.5)) {
    model.execute({ type: "transaction", steps: [first] }, index);
    const recurse = first.verb === "delete-tree";
    bench.operations([
      first.verb === "set" ? { ...first, type: "put", cas: null } : del(first.key, { recurse }),
    ]);
  } else {
    const steps = [first, ...Array.from({ length: random.pick([0, 1, 2, 5]) }, () => anyStep(random, model))];
    const expected = model.execute({ type: "transaction", steps }, index);
    expect(resultOf(bench.execute(transaction(...steps)))).toEqual(resultOf(expected));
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
  incoming.install(copy.tables);
  bench.durable = durable;
  // A snapshot copy lacks the key table's checksums. Create the `meta` table in which a real node records that.
  const { sql } = bench.storage;
  sql.exec("CREATE TABLE meta (key TEXT PRIMARY KEY, value, checksum INTEGER)");
  for (const key of ["id", "storeId"] as const) writeMeta(sql, key, "A");
  for (const key of ["schemaVersion", "boot", "applied"] as const) writeMeta(sql, key, SCHEMA_VERSION);
  bench.crash();
  sql.exec("DROP TABLE meta");
}

function expectSame({ store }: Bench, model: ReferenceLocks): void {
  expect(store.list("").map(rowOf)).toEqual(read(model, "get-tree", ""));
  const { sessions, taken } = model.execute({ type: "list" }) as LockList;
  const found = [...store.takenKeys()].flatMap((one) =>
    one ? [[one.key, one.session.id, one.isDelayed]] : [],
  );
  expect(found.sort()).toEqual(taken);
  const timers = new Set([
    ...sessions,
    ...taken.flatMap(([, id, isDelayed]) => (isDelayed ? [delayTimer(id)] : [])),
  ]);
  expect(new Set(store.leaderTimers?.running.keys())).toEqual(timers);
}

test.for(seeds(SEEDS))(
  "sessions and locks match the reference model through flushes, crashes and snapshots (seed %i)",
  { tags: "long" },
  (seed) => {
    const random = new Random(seed, "locks");
    const deletedKeys = random.pick([0, 1, 1000]);
    const limits = { dirtyKeys: random.pick([1, 4, 1000]), keysPerFlush: random.pick([1, 512]), deletedKeys };
    const bench = new Bench({ ...limits, deletedKeysForOlder: deletedKeys }).atLevel(LEVEL_WITH_LOCKS);
    const model = new ReferenceLocks();
    const applySome = () => {
      for (let left = random.int(1, 6); left > 0; left--) {
        applyAny(random, model, bench);
        if (random.chance(0.3)) bench.flush();
      }
    };
    for (let round = 0; round < 80; round++) {
      const [list, listed] = [bench.store.scan(""), read(model, "get-tree", "")];
      applySome();
      while (random.chance(0.4)) bench.compact();
      if (random.chance(0.1)) bench.removeTombstones(bench.durable);
      expect([...list].map(rowOf)).toEqual(listed);
      if (random.chance(0.15)) bench.crash();
      if (random.chance(0.04)) startFromCopy(bench, applySome);
      expectSame(bench, model);
    }
  },
);
