import type { ErrorCode } from "../../error-codes.ts";
import type { OptionHint } from "../../util/known-options.ts";
import { optionsProblem } from "../../util/known-options.ts";
import { badInput } from "../errors.ts";

/** The patterns are the names that programs know from Redis, etcd, Consul, Deno KV and Workers KV. */
const EXPIRY = /ttl|expir|timetolive|maxage|lease$|^[ep]x(at)?$/;
const IF_ABSENT = /nx$|exist|absent|nonematch|create/;
const IF_UNCHANGED = /^(cas|xx|if|prev)|index|version|revision/;
const RECURSIVE = /recurs|prefix/;

const HINTS: readonly OptionHint[] = [
  [/^(url|host|addr|endpoint|server|node|port|peer|base)/, 'use nodes: ["http://HOST:PORT"]', "nodes"],
  [/^(amount|delta|step|incr|value$)/, "use by", "by"],
  [/^keys?$/, 'to watch one key, call watch("KEY")', "prefix"],
  [/^ca$/, "import from raft-lite/client/node"],
  [/^(no)?wait|block|^try/, "call tryLock to avoid waiting, or limit the wait with timeoutMs", "holder"],
  [/consisten|serializ|eventual/, "reads are linearizable unless you pass stale: true", "stale"],
  [/^(acquire|release|session)$/, "use lock(name), or the txn verbs lock, unlock and check-session"],
  [EXPIRY, "use expireInMs, in milliseconds", "expireInMs"],
  [EXPIRY, "use ttlMs, in milliseconds", "ttlMs"],
  [
    EXPIRY,
    "pass expireInMs to put or in a batch's put, or return { value, expireInMs } from update's callback",
  ],
  [IF_ABSENT, "to require a missing key, pass cas: 0", "cas"],
  [IF_UNCHANGED, "pass the entry's modifyIndex as cas", "cas"],
  [IF_UNCHANGED, "use from", "from"],
  [IF_ABSENT, "use the verb check-not-exists", "verb"],
  [IF_UNCHANGED, "the verbs cas, delete-cas and check-index take an index", "verb"],
  [IF_UNCHANGED, "put, delete and the operations of a batch take cas"],
  [RECURSIVE, "use the verb get-tree or delete-tree", "verb"],
  [RECURSIVE, "use recurse: true", "recurse"],
  [RECURSIVE, "for a prefix, call list(prefix), deleteAll(prefix) or watch({ prefix })"],
  [/dry|preview/, "to preview, call keys(prefix)"],
  [
    /^(limit|count|take|max|cursor|after|before|start|end|offset|skip|rev)|page|size/,
    "call scan(prefix, { limit, after, reverse })",
  ],
];

/** The right form for a callback that is passed instead of options, by method. */
const CALLBACK_ADVICE: ReadonlyMap<string, string> = new Map([
  ["watch", "iterate over its result with for await"],
  ["changes", "iterate over its result with for await"],
  ["scan", "iterate over its result with for await"],
  ["lock", "to run a function under the lock, call elect(name, callback, options)"],
  ["tryLock", "to run a function under the lock, call elect(name, callback, options)"],
]);

/**
 * Throws ClientError unless `given` is an object whose options are all `known`. `cas: undefined` is refused everywhere, because
 * `{ cas: entry?.modifyIndex }` would make the write of a missing key unconditional.
 */
export function checkOptions(
  place: string,
  given: unknown,
  known: Readonly<Record<string, boolean>>,
  code: ErrorCode = "bad-guard",
): void {
  const problem = optionsProblem(place, given, known, HINTS);
  if (problem !== null) {
    const advice = typeof given === "function" ? CALLBACK_ADVICE.get(place) : undefined;
    throw badInput(code, advice === undefined ? problem : `${problem}; ${advice}`);
  }
  if (!("cas" in (given as object)) || (given as { cas: unknown }).cas !== undefined) return;
  const where = known.cas ? "" : `, and ${place} takes none`;
  throw badInput("bad-cas", `cas is undefined${where}; for a missing key, pass 0`);
}

/** Like `checkOptions`, but also refuses a callback after the options, which is where the Web Locks API takes one. */
export function checkLastOptions(
  place: string,
  given: unknown,
  known: Readonly<Record<string, boolean>>,
  next: unknown,
): void {
  checkOptions(place, typeof next === "function" ? next : given, known);
}
