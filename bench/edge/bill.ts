/**
 * Computes what a cluster of Durable Objects costs a month. Not included: the plan itself, stored data (the first 5 GB are
 * free), and the Worker's CPU time (the first 30 million ms).
 */

interface Price {
  /** The monthly amount that the paid plan includes. */
  readonly included: number;
  readonly usdPerMillion: number;
  /** The daily limit of the free plan. */
  readonly freeADay: number;
}

/**
 * The Workers plans as of November 2026: developers.cloudflare.com/durable-objects/platform/pricing, and for the Worker
 * .../workers/platform/pricing.
 */
const PRICES = {
  /** HTTP requests to the Cloudflare Worker in front of the Durable Objects. */
  workerRequests: { included: 10_000_000, usdPerMillion: 0.3, freeADay: 100_000 },
  /** Requests and RPCs to Durable Objects, and alarms that fire. */
  objectRequests: { included: 1_000_000, usdPerMillion: 0.15, freeADay: 100_000 },
  /** The time in which Durable Objects are awake, multiplied by their memory. */
  gbSeconds: { included: 400_000, usdPerMillion: 12.5, freeADay: 13_000 },
  rowsRead: { included: 25_000_000_000, usdPerMillion: 0.001, freeADay: 5_000_000 },
  /** Setting or deleting an alarm counts as one written row. */
  rowsWritten: { included: 50_000_000, usdPerMillion: 1, freeADay: 100_000 },
} as const satisfies Record<string, Price>;

/** The memory that is billed for each Durable Object. */
export const OBJECT_GB = 0.128;

/** The seconds in a month of 30 days. */
const MONTH_SECONDS = 2_592_000;

type Item = keyof typeof PRICES;
const items = Object.keys(PRICES) as Item[];

/** The amount of each billed item that was used in some period. */
export type Usage = Readonly<Record<Item, number>>;

/** A monthly bill in USD. */
interface Bill {
  /** The amount billed to an account that runs no other Cloudflare Workers. */
  readonly billed: number;
  /** The price of all usage, without included amounts or rounding. A large account's bill grows by about this much. */
  readonly listPrice: number;
}

/**
 * Computes the bill for a month's usage. For each Durable Objects item, Cloudflare subtracts the included amount, and rounds
 * the rest up to a whole million. Worker requests are not rounded, because their pricing page has no such rule.
 */
export function billOf(month: Usage): Bill {
  const total = (millions: (item: Item) => number) =>
    items.reduce((usd, item) => usd + millions(item) * PRICES[item].usdPerMillion, 0);
  return {
    billed: total((item) => {
      const beyond = Math.max(0, month[item] - PRICES[item].included) / 1e6;
      return item === "workerRequests" ? beyond : Math.ceil(beyond);
    }),
    listPrice: total((item) => month[item] / 1e6),
  };
}

export const ITEM_NAMES: Readonly<Record<Item, string>> = {
  workerRequests: "Worker requests",
  objectRequests: "Durable Object calls",
  gbSeconds: "GB-s",
  rowsRead: "Rows read",
  rowsWritten: "Rows written",
};

/** Returns how many times a day `usage` fits into the free plan, and which billed item reaches its limit first. */
export function freeTimesADay(usage: Usage): { readonly times: number; readonly limitedBy: string } {
  const limits = items.map((item) => {
    return { times: Math.floor(PRICES[item].freeADay / usage[item]), limitedBy: ITEM_NAMES[item] };
  });
  return limits.reduce((least, one) => (one.times < least.times ? one : least));
}

/** Extrapolates the usage of `seconds` to a month. */
export function monthOf(usage: Usage, seconds: number): Usage {
  const factor = MONTH_SECONDS / seconds;
  return Object.fromEntries(items.map((item) => [item, usage[item] * factor])) as Usage;
}

/**
 * Returns the usage of a month in which a quiesced cluster is woken every `everySeconds`. `cycle` is the measured
 * usage from one wake-up until the cluster is quiesced again. Throws if that cycle is longer than `everySeconds`: the cluster
 * would then never quiesce, so the measurement does not apply.
 */
export function monthOfCycles(cycle: Usage, cycleSeconds: number, everySeconds: number): Usage {
  if (cycleSeconds <= everySeconds) return monthOf(cycle, everySeconds);
  throw new RangeError(
    `a cluster that needs ${cycleSeconds} s to quiesce is still awake ${everySeconds} s later`,
  );
}
