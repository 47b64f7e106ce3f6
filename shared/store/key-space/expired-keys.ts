import type { KeyRange } from "../../replica/requests.ts";
import { unlessMalformed } from "../commands/unless-malformed.ts";
import type { ExpiredKey } from "../expiry/expiries.ts";
import { isExpired } from "../keys/expiring-key.ts";
import type { KeyState } from "../keys/key-state.ts";
import type { KeySpace } from "./key-space.ts";

/** The number of keys that one step of a prefix's search looks at. */
const KEYS_PER_STEP = 512;
/** Changed keys are looked up one by one, which takes longer. */
const LOOKUPS_PER_STEP = 64;

type Search = Generator<readonly ExpiredKey[], void>;

/**
 * Implements `Expiries.expiredIn`. The expiry index is ordered by time, so it answers for a prefix only while few keys are
 * due. Beside a backlog, only the keys that the read will see are searched, which costs less than that read.
 */
export function* expiredIn(space: KeySpace, ranges: readonly KeyRange[], time: number): Search {
  const single = ranges
    .filter(({ isPrefix }) => !isPrefix)
    .flatMap(({ key }) => unlessMalformed(() => [space.staged.present(key) ?? []].flat()));
  const expired = expiredAmong(single, time);
  if (expired.length > 0) yield expired;
  for (const range of ranges) {
    if (!range.isPrefix) continue;
    const due = space.expiries.allDue(time)?.filter(({ key }) => key.startsWith(range.key));
    const { changedAfter } = range;
    if (due !== undefined) {
      if (due.length > 0) yield due;
    } else if (changedAfter !== undefined && space.knowsChangesAfter(changedAfter))
      yield* searchChanged(space, range.key, changedAfter, time);
    else yield* search(space, range, time);
  }
}

function* searchChanged(space: KeySpace, prefix: string, revision: number, time: number): Search {
  const expired: ExpiredKey[] = [];
  let lookups = 0;
  yield [];
  for (const key of space.changedKeys(prefix, revision)) {
    const state = key === null ? null : space.staged.present(key);
    if (state !== null && isExpired(state, time)) expired.push(state);
    if (key === null || ++lookups % LOOKUPS_PER_STEP === 0) yield [];
  }
  if (expired.length > 0) yield expired;
}

function* search(space: KeySpace, { key: prefix, page, mayShrink }: KeyRange, time: number): Search {
  let after = page?.after ?? null;
  // A page also tells whether another key follows it.
  for (let wanted = (page?.size ?? Number.POSITIVE_INFINITY) + 1; wanted > 0;) {
    yield [];
    const request = { size: KEYS_PER_STEP, after, isReverse: page?.isReverse ?? false };
    let last: KeyState | undefined;
    for (const found of space.statesOfPage(prefix, request)) {
      const expired = found === null ? [] : expiredAmong(found.states, time);
      if (found === null || expired.length > 0) yield expired;
      if (found?.hasMore) {
        last = found.states.at(-1);
        wanted -= found.states.length - expired.length;
      }
    }
    if (last === undefined) return;
    after = last.key;
    if (wanted <= 0 && mayShrink?.()) wanted = Number.POSITIVE_INFINITY;
  }
}

function expiredAmong(states: readonly KeyState[], time: number): ExpiredKey[] {
  return states.filter((state) => isExpired(state, time));
}
