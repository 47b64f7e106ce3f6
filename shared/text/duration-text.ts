/** Each unit, its length, and the duration from which it is used. */
const UNITS = [
  ["d", 86_400_000, 2 * 86_400_000],
  ["h", 3_600_000, 2 * 3_600_000],
  ["min", 60_000, 2 * 60_000],
  ["s", 1000, 1000],
] as const;

/** Formats a duration as `250 ms`, `1.5 s`, `90 s` or `2.5 min`. */
export function durationText(ms: number): string {
  const [unit, length] = UNITS.find(([, , from]) => ms >= from) ?? [];
  return length === undefined ? `${Math.round(ms)} ms` : `${Number((ms / length).toFixed(1))} ${unit}`;
}
