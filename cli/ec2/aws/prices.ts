import { plural } from "../../../shared/text/plural.ts";
import type { ClusterRecord } from "../plan/model.ts";
import { ROOT_GB } from "./image.ts";

/**
 * Date of the prices: Linux, on demand, in `us-east-1`, in US dollars. Instances are from AWS's Price List (by way of
 * the table in the sources of aws/karpenter-provider-aws, generated from that list on that day), gp3 from the EBS price
 * page, public addresses from the VPC price page. AWS has charged for each public address since February 2024.
 * @internal for tests
 */
export const PRICES_OF = "2026-02-09";
const PRICES_REGION = "us-east-1";

/** A month in AWS's own calculator: a twelfth of 365 days. */
const HOURS_PER_MONTH = 730;

/** The price of a gp3 volume, in US dollars per GB and month. It includes 3,000 IOPS and 125 MB/s. */
const GP3_GB_MONTH = 0.08;
/** The price of a public IPv4 address, in US dollars per hour, whether or not it is in use. */
const PUBLIC_ADDRESS_HOUR = 0.005;
/** EC2 bills by the second, but at least a minute. */
const MIN_BILLED_MS = 60_000;
const MS_PER_HOUR = 3_600_000;

/** Instance prices in US dollars per hour, by family and size. */
const FAMILIES: Readonly<Record<string, Readonly<Record<string, number>>>> = {
  t2: { nano: 0.0058, micro: 0.0116, small: 0.023, medium: 0.0464, large: 0.0928, xlarge: 0.1856 },
  t3: { nano: 0.0052, micro: 0.0104, small: 0.0208, medium: 0.0416, large: 0.0832, xlarge: 0.1664 },
  t3a: { nano: 0.0047, micro: 0.0094, small: 0.0188, medium: 0.0376, large: 0.0752, xlarge: 0.1504 },
  t4g: { nano: 0.0042, micro: 0.0084, small: 0.0168, medium: 0.0336, large: 0.0672, xlarge: 0.1344 },
  m5: { large: 0.096, xlarge: 0.192 },
  m6a: { large: 0.0864, xlarge: 0.1728 },
  m6g: { medium: 0.0385, large: 0.077, xlarge: 0.154 },
  m6i: { large: 0.096, xlarge: 0.192 },
  m7a: { medium: 0.05796, large: 0.11592, xlarge: 0.23184 },
  m7g: { medium: 0.0408, large: 0.0816, xlarge: 0.1632 },
  m7i: { large: 0.1008, xlarge: 0.2016 },
  "m7i-flex": { large: 0.09576, xlarge: 0.19152 },
  m8g: { medium: 0.04488, large: 0.08976, xlarge: 0.17952 },
  c5: { large: 0.085, xlarge: 0.17 },
  c6a: { large: 0.0765, xlarge: 0.153 },
  c6g: { medium: 0.034, large: 0.068, xlarge: 0.136 },
  c6i: { large: 0.085, xlarge: 0.17 },
  c7g: { medium: 0.0363, large: 0.0725, xlarge: 0.145 },
  c7i: { large: 0.08925, xlarge: 0.1785 },
  c8g: { medium: 0.03988, large: 0.07976, xlarge: 0.15952 },
  r6g: { medium: 0.0504, large: 0.1008, xlarge: 0.2016 },
  r6i: { large: 0.126, xlarge: 0.252 },
  r7g: { medium: 0.0536, large: 0.1071, xlarge: 0.2142 },
};

const INSTANCE_HOUR: ReadonlyMap<string, number> = new Map(
  Object.entries(FAMILIES).flatMap(([family, sizes]) =>
    Object.entries(sizes).map(([size, usd]) => [`${family}.${size}`, usd] as const),
  ),
);

/** The properties of a cluster that determine its cost. */
export interface Billed extends Pick<ClusterRecord, "instanceType" | "dataGb" | "isPrivate"> {
  readonly nodes: number;
  /** How many nodes of a private cluster get a public address from their subnet. */
  readonly subnetAddresses?: number;
}

/**
 * Estimates a cluster's cost. An item without a known price has the cost null, is listed in `unknown`, and is left out of
 * the totals.
 */
export function estimateCost({ nodes, instanceType, dataGb, isPrivate, subnetAddresses = 0 }: Billed) {
  const perHour = INSTANCE_HOUR.get(instanceType);
  const gb = nodes * (ROOT_GB + dataGb);
  const items = [
    {
      what: `${nodes} × ${instanceType}`,
      usdPerMonth: perHour === undefined ? null : nodes * perHour * HOURS_PER_MONTH,
    },
    { what: `${gb} GB of gp3 volumes`, usdPerMonth: gb * GP3_GB_MONTH },
  ];
  const addresses = isPrivate ? subnetAddresses : nodes;
  if (addresses > 0) {
    items.push({
      what: plural(addresses, "public IPv4 address", "public IPv4 addresses"),
      usdPerMonth: addresses * PUBLIC_ADDRESS_HOUR * HOURS_PER_MONTH,
    });
  }
  const usdPerMonth = items.reduce((sum, item) => sum + (item.usdPerMonth ?? 0), 0);
  const unknown = items.filter((item) => item.usdPerMonth === null).map(({ what }) => what);
  return { items, usdPerMonth, usdPerHour: usdPerMonth / HOURS_PER_MONTH, unknown };
}

/** Formats a cost estimate for the printed plan. `region` is the cluster's region. */
export function costLines(estimate: ReturnType<typeof estimateCost>, region: string): string[] {
  const { items, unknown, usdPerMonth, usdPerHour } = estimate;
  const rows = [...items, { what: unknown.length === 0 ? "total" : "subtotal", usdPerMonth }].map(
    ({ what, usdPerMonth: usd }) => ({ what, amount: usd === null ? "price unknown" : dollars(usd) }),
  );
  const widest = Math.max(...rows.map(({ what }) => what.length));
  const amounts = Math.max(...rows.map(({ amount }) => amount.length));
  const lines = rows.map(({ what, amount }) => `${what.padEnd(widest)}  ${amount.padStart(amounts)}`);
  return [
    ...lines.slice(0, -1),
    `${lines.at(-1)} a month, ${dollars(usdPerHour, 3)} an hour`,
    `Estimated from on-demand prices in ${PRICES_REGION}, ` +
      `${PRICES_OF}${region === PRICES_REGION ? "" : `; prices in ${region} may differ`}.`,
    "Traffic between zones and out of the region is extra.",
  ];
}

/**
 * Returns the list price in US dollars for the time from `since` (ISO 8601) to `now` (epoch milliseconds), with monthly
 * rates prorated. Returns null if the instance type has no known price, or `since` is invalid.
 */
export function costSoFar(billed: Billed, since: string, now: number): number | null {
  const started = Date.parse(since);
  const { unknown, usdPerHour } = estimateCost(billed);
  if (Number.isNaN(started) || unknown.length > 0) return null;
  return (usdPerHour * Math.max(now - started, MIN_BILLED_MS)) / MS_PER_HOUR;
}

export function dollars(usd: number, digits = 2): string {
  return `$${usd.toFixed(digits)}`;
}
