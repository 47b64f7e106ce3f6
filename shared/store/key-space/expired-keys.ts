import type { ExpiredKey, KeyRange } from "../../storage/expiries.ts";
import { unlessMalformed } from "../commands/unless-malformed.ts";
import { isExpired } from "../keys/expiring-key.ts";
import type { KeyState } from "../keys/key-state.ts";
import type { KeySpace } from "./key-space.ts";

/** The number of keys that one step of a prefix's search looks at. */
const KEYS_PER_STEP = 512;

type Search = Generator<readonly ExpiredKey[], void>;

/**
 * Implements `Expiries.expiredIn`. The expiry index is ordered by time, so it answers for a prefix only while few keys are
 * due. Beside a backlog, the prefix's own keys are searched, which costs less than the read that follows.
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
    if (due === undefined) yield* search(space, range, time);
    else if (due.length > 0) yield due;
  }
}

function* search(space: KeySpace, { key: prefix, page }: KeyRange, time: number): Search {
  let after = page?.after ?? null;
  // A page also tells whether another key follows it.
  for (let wanted = (page?.size ?? Number.POSITIVE_INFINITY) + 1; wanted > 0; ) {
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
  }
}

function expiredAmong(states: readonly KeyState[], time: number): ExpiredKey[] {
  return states.filter((state) => isExpired(state, time));
}
