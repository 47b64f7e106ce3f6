/**
 * Computes what a cluster of Durable Objects costs a month. Not included: the plan itself, stored data (the first 5 GB are
 * free), and the Worker's processor time (the first 30 million ms).
 */

interface Price {
  /** A month, in the price of the plan. */
  readonly included: number;
  readonly usdPerMillion: number;
}

/**
 * Workers paid plan as of November 2026: developers.cloudflare.com/durable-objects/platform/pricing, and for the Worker
 * .../workers/platform/pricing.
 */
const PRICES = {
  /** Requests that the Worker answers. */
  workerRequests: { included: 10_000_000, usdPerMillion: 0.3 },
  /** Requests and calls to objects, and alarms that ring. */
  objectRequests: { included: 1_000_000, usdPerMillion: 0.15 },
  /** The time in which objects are awake, times their memory. */
  gbSeconds: { included: 400_000, usdPerMillion: 12.5 },
  rowsRead: { included: 25_000_000_000, usdPerMillion: 0.001 },
  /** To set or delete an alarm counts as a row. */
  rowsWritten: { included: 50_000_000, usdPerMillion: 1 },
} as const satisfies Record<string, Price>;

/** The memory that is billed for each object. */
export const OBJECT_GB = 0.128;

/** 30 days. */
export const MONTH_SECONDS = 2_592_000;

type Item = keyof typeof PRICES;
const items = Object.keys(PRICES) as Item[];

/** The billed items, used in some time. */
export type Usage = Readonly<Record<Item, number>>;

/** USD. */
interface Bill {
  /** Beyond what the plan includes. */
  readonly beyondIncluded: number;
  /** The same, each item rounded up to a million, as in the examples on the pricing page. */
  readonly roundedUp: number;
  /** As if the plan included nothing, because other Workers of the account use it up. */
  readonly fromZero: number;
}

export function billOf(month: Usage): Bill {
  const total = (quantity: (used: number, included: number) => number) =>
    items.reduce((usd, item) => {
      const { included, usdPerMillion } = PRICES[item];
      return usd + (quantity(month[item], included) * usdPerMillion) / 1e6;
    }, 0);
  const beyond = (used: number, included: number) => Math.max(0, used - included);
  return {
    beyondIncluded: total(beyond),
    roundedUp: total((used, included) => Math.ceil(beyond(used, included) / 1e6) * 1e6),
    fromZero: total((used) => used),
  };
}

/** What the free plan allows a day. */
const FREE_A_DAY = { objectRequests: 100_000, rowsRead: 5_000_000, rowsWritten: 100_000 } as const;

/** How often a day the free plan allows this usage, and the item that runs out first. */
export function freeTimesADay(usage: Usage): { readonly times: number; readonly limitedBy: Item } {
  const limits = (Object.keys(FREE_A_DAY) as (keyof typeof FREE_A_DAY)[]).map((item) => {
    return { times: Math.floor(FREE_A_DAY[item] / usage[item]), limitedBy: item };
  });
  return limits.reduce((least, one) => (one.times < least.times ? one : least));
}

/** The usage of a month, if it goes on as in these `seconds`. */
export function monthOf(usage: Usage, seconds: number): Usage {
  const factor = MONTH_SECONDS / seconds;
  return Object.fromEntries(items.map((item) => [item, usage[item] * factor])) as Usage;
}

/**
 * The usage of a month in which a quiet cluster is woken every `everySeconds`. Throws when it would not be quiet again by then:
 * that load was not measured.
 */
export function monthOfCycles(cycle: Usage, cycleSeconds: number, everySeconds: number): Usage {
  if (cycleSeconds <= everySeconds) return monthOf(cycle, everySeconds);
  throw new RangeError(
    `a cluster that needs ${cycleSeconds} s to fall silent again is not asleep ${everySeconds} s later`,
  );
}
