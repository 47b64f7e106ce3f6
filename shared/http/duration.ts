const UNIT_MS: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3,
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
};

/**
 * Parses a Consul duration (`10s`, `1m30s`, `1.5h`) or a bare number of milliseconds. Returns milliseconds, or null if
 * invalid.
 */
export function durationMs(text: string): number | null {
  if (/^\d{1,9}$/.test(text)) return Number(text);
  if (!/^(\d{1,15}(\.\d{1,18})?([nuµm]?s|m|h))+$/.test(text)) return null;
  // The split yields alternating amounts and units, as in ["1", "m", "30", "s"].
  const parts = text.split(/([^\d.]+)/);
  let ms = 0;
  for (let at = 1; at < parts.length; at += 2) ms += Number(parts[at - 1]) * UNIT_MS[parts[at]!]!;
  return ms;
}
