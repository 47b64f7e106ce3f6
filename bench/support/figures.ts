/** Helpers to measure, summarise and format benchmark figures. */

/** Measures each alternative once a round, so that changes in the machine's speed affect all alternatives. */
export async function inTurn<Way, Result>(
  ways: readonly Way[],
  rounds: number,
  measure: (way: Way) => Promise<Result>,
): Promise<Map<Way, Result[]>> {
  const results = new Map(ways.map((way): [Way, Result[]] => [way, []]));
  for (let round = 0; round < rounds; round++) {
    for (const [way, own] of results) own.push(await measure(way));
  }
  return results;
}

export interface Spread {
  readonly median: number;
  readonly min: number;
  readonly max: number;
}

export function spread(numbers: readonly number[]): Spread {
  return { median: median(numbers), min: Math.min(...numbers), max: Math.max(...numbers) };
}

export function median(numbers: readonly number[]): number {
  const sorted = [...numbers].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2;
}

/** Returns the quantile for each of `shares`, or zeros if `numbers` is empty. */
export function quantiles(numbers: readonly number[], ...shares: readonly number[]): number[] {
  const sorted = Float64Array.from(numbers).sort();
  return shares.map((share) => sorted[Math.min(sorted.length - 1, Math.floor(share * sorted.length))] ?? 0);
}

export function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}

/** Formats a median and its range, as in "12 (10 … 15)". */
export function rangeText({ median, min, max }: Spread, text: (value: number) => string): string {
  return `${text(median)} (${text(min)} … ${text(max)})`;
}

/** Formats a number as an integer with commas, such as "12,345". */
export function whole(value: number): string {
  return Math.round(value).toLocaleString("en");
}
