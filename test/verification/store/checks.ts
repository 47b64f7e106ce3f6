import { decodeOperations } from "../../../shared/store/commands/placed-operations.ts";
import { delayTimer } from "../../../shared/store/locks/session-timers.ts";
import { expiriesOf } from "../../../shared/store/store-kind.ts";
import { isShrunk } from "./constants.ts";
import type { Replica } from "./replica.ts";
import { expectSame, showStored } from "./rows.ts";

/** The reads that do not pause. They are steps of their own, because a read after every step would keep the caches warm. */

export function checkKey(replica: Replica): void {
  const { store, model, history } = replica;
  const key = history.drawKey();
  replica.trace(`get ${key}`);
  expectSame(`value of "${key}"`, showStored(key, store.get(key)), model.show(key));
  const last = model.casOf(key) || Math.max(model.lastChangeOf(key), forgottenUpTo(replica));
  expectSame(`last change of "${key}"`, store.lastChangeOf(key), last);
}

export function checkList(replica: Replica, prefix = replica.history.drawPrefix()): void {
  replica.trace(`list "${prefix}"`);
  const rows = replica.store.list(prefix).map((row) => showStored(row.key, row));
  expectSame(`list of "${prefix}"`, rows, replica.model.list(prefix));
}

/** Checks the indexes on which blocking reads wait. */
export function checkIndexes(replica: Replica): void {
  const { store, model, history } = replica;
  const prefix = history.drawPrefix();
  replica.trace(`read the indexes of "${prefix}"`);
  const forgotten = forgottenUpTo(replica);
  const last = model.lastChangeUnder(prefix);
  const after = history.random.pick([last, Math.max(0, last - 1), history.random.int(0, model.index)]);
  const hasChanged = store.hasChangedUnder(prefix, after);
  // Before the forgotten deletions, the store may report a change that did not happen.
  if (last > after || after >= forgotten)
    expectSame(`change of "${prefix}" after ${after}`, hasChanged, last > after);
  expectSame(`last change under "${prefix}"`, store.lastChangeUnder(prefix), Math.max(last, forgotten));
  expectSame("last change", store.lastChange, model.lastChangeUnder(""));
}

/** Returns the index up to which the store has forgotten deletions, and checks that it was allowed to. */
function forgottenUpTo({ store, model, history }: Replica): number {
  const forgotten = store.lastChangeOf("never written");
  const allowed = Math.min(history.forgettable, model.lastChangeUnder(""));
  expectSame("index of forgotten deletions", forgotten, Math.min(forgotten, allowed));
  return forgotten;
}

export function checkLocks(replica: Replica): void {
  const { store, model } = replica;
  replica.trace("read the locks");
  const taken = [...store.takenKeys()].flatMap((one) =>
    one ? `${one.key} ${one.session.id} ${one.isDelayed}` : [],
  );
  expectSame("taken keys", taken.sort(), model.takenKeys().sort());
  const timers = new Set([...model.sessions.keys(), ...[...model.delayed.values()].map(delayTimer)]);
  expectSame("timers", [...store.leaderTimers!.running.keys()].sort(), [...timers].sort());
}

export function checkExpiries(replica: Replica): void {
  const { store, model, history } = replica;
  const expiries = expiriesOf(store)!;
  const time = history.time + history.random.int(0, 5000);
  replica.trace(`find the keys that expire by ${time}`);
  const never = Number.POSITIVE_INFINITY;
  const momentOf = (key: string) => model.get(key)?.expiresAt ?? never;
  const first = Math.min(...history.keys.map(momentOf));
  // The index passes one page of outdated rows with each call. Until it has passed all, its answer may be early.
  let next = expiries.nextAt ?? never;
  for (let calls = 0; next < first && calls < 1000; calls++) next = expiries.nextAt ?? never;
  expectSame("next expiry", next, first);

  const found: string[] = [];
  for (let due = expiries.due(time); due !== null; due = due.next())
    found.push(...decodeOperations(due.bytes).operations.map(({ key, cas }) => `${key} cas ${cas}`));
  const expected = history.keys
    .filter((key) => momentOf(key) <= time)
    .map((key) => `${key} cas ${model.casOf(key)}`);
  // A whole page of outdated rows ends the search, and the leader finds the remaining keys in its next one.
  const mayEndEarly = isShrunk("store/memory/expiry-index", "DUE_KEYS");
  expectSame(
    "expired keys",
    found.sort(),
    expected.filter((one) => !mayEndEarly || found.includes(one)).sort(),
  );
}
