import { warn } from "../text/warn.ts";
import { fieldsOf } from "../util/json.ts";

/**
 * Warnings of options that ask for an expiry or for pages, and have no effect. Released programs pass such options, so a
 * refusal would break them, and an expiry would delete their keys.
 */

/** The names in this project, Deno KV, Workers KV, and the clients of Redis and etcd. */
const EXPIRY_NAMES = [
  "(ttl|time-to-live|max-age|expiry|expiration(-ttl)?|expires?(-in|-at|-after)?)(-ms|-millis|-milliseconds|-s|-secs?|-seconds)?",
  "ex|px|ex-at|px-at|keep-ttl|lease",
];
const PAGE_NAMES = [
  "limit|count|take|max-keys|batch-size|per-page|page(-size|-after|-reverse)?",
  "cursor|after|before|start|start-after|end|offset|skip|reverse|rev",
];

/** Matches the names in any letter case, with `-`, `_` or nothing between their words. */
function patternOf(names: readonly string[]): RegExp {
  return new RegExp(`^(${names.join("|").replaceAll("-", "[-_]?")})$`, "i");
}

const EXPIRY = patternOf(EXPIRY_NAMES);
const EXPIRY_OR_PAGES = patternOf([...EXPIRY_NAMES, ...PAGE_NAMES]);

const PAGES_ADVICE = "To paginate, call scan(prefix, { limit, after, reverse })";
const EXPIRY_ADVICE = "For an expiring key, pass expireInMs to put";

interface ExpiryForm {
  /** The listed names that take effect in this place. */
  readonly reads?: readonly string[];
  readonly advice: string;
}

const TXN_FORM: ExpiryForm = {
  advice: "For an expiring key, use a put with expireInMs, alone or in an atomic batch",
};
const UPDATE_ADVICE = "For an expiring key, return { value, expireInMs } from the callback";
const BATCH_ADVICE = "For an expiring key, use { put, value, expireInMs }";

/** The places that have a form of their own. All others point to `put`. */
const EXPIRY_FORMS: Readonly<Record<string, ExpiryForm>> = {
  put: { reads: ["expireInMs"], advice: EXPIRY_ADVICE },
  scan: { reads: ["limit", "after", "reverse"], advice: EXPIRY_ADVICE },
  batch: { advice: BATCH_ADVICE },
  "a batch operation": { reads: ["expireInMs", "expiresAtMs"], advice: BATCH_ADVICE },
  txn: TXN_FORM,
  "a txn operation": TXN_FORM,
  update: { advice: UPDATE_ADVICE },
  "the result of update's callback": { reads: ["expireInMs"], advice: UPDATE_ADVICE },
  register: {
    reads: ["ttlMs"],
    advice: "To expire the key when it is no longer renewed, pass ttlMs",
  },
  "a lock": {
    reads: ["ttlMs"],
    advice: "To expire the lock when it is no longer renewed, pass ttlMs",
  },
};

/** Warns of each option that asks for an expiry or for pages, and that `place`, such as a method, ignores. */
export function warnOfIgnored(place: string, options: unknown): void {
  const fields = fieldsOf(options);
  for (const name in fields) {
    if (!EXPIRY_OR_PAGES.test(name) || !isSet(fields[name])) continue;
    const { reads = [], advice = EXPIRY_ADVICE } = EXPIRY_FORMS[place] ?? {};
    if (!reads.includes(name)) warnOnce(place, name, EXPIRY.test(name) ? advice : PAGES_ADVICE);
  }
}

/** Warns if a field that `place` ignores asks for an expiry. `advice` names the right form. */
export function warnOfExpiryField(place: string, name: string, value: unknown, advice: string): void {
  if (EXPIRY.test(name) && isSet(value)) warnOnce(place, name, advice);
}

function isSet(value: unknown): boolean {
  return value !== undefined && value !== null && value !== false;
}

/** The names that this process has warned of. */
const warned = new Set<string>();

function warnOnce(place: string, name: string, advice: string): void {
  if (warned.has(name)) return;
  warned.add(name);
  warn(`${name} is ignored in ${place}. ${advice}`);
}
