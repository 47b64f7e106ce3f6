const UNIT_MS: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3,
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

/**
 * Parses a Consul duration (`10s`, `1m30s`, `1.5h`) or a bare number of milliseconds. Returns milliseconds, or null if
 * invalid.
 */
export function durationMs(text: string): number | null {
  if (/^\d{1,9}$/.test(text)) return Number(text);
  return text.includes("d") ? null : expiryDurationMs(text);
}

/**
 * Parses the duration of an expiry: a Consul duration that may also have days of 24 hours (`7d`, `1d12h`). Returns
 * milliseconds, or null if invalid. A bare number is invalid, because it means seconds to users of etcd and Redis, and
 * milliseconds in `?wait`.
 */
export function expiryDurationMs(text: string): number | null {
  if (!/^(\d{1,15}(\.\d{1,18})?([nuµm]?s|[mhd]))+$/.test(text)) return null;
  // The split yields alternating amounts and units, as in ["1", "m", "30", "s"].
  const parts = text.split(/([^\d.]+)/);
  let ms = 0;
  for (let at = 1; at < parts.length; at += 2) ms += Number(parts[at - 1]) * UNIT_MS[parts[at]!]!;
  return ms;
}
