import type { RaftState } from "./core.ts";

/** Copies plain objects and arrays. The `data` of an entry is shared, because it is immutable. */
export function clonePlain<Value>(value: Value): Value {
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map(clonePlain) as Value;
  const copy: Record<string, unknown> = {};
  for (const key in value) copy[key] = key === "data" ? value[key] : clonePlain(value[key]);
  return copy as Value;
}

const timestamps = new Set([
  "electionDeadline",
  "leaderContactAt",
  "heartbeatDeadline",
  "commitNoticeAt",
  "deadline",
  "activeAt",
  "giveUpAt",
  "awakeSince",
  "until",
  "contactAt",
  "movedAt",
  "since",
]);

/**
 * These fields hold the end of a period. All past values are encoded as 0, because states that differ only in how long ago a
 * period ended behave the same.
 */
const periodEnds = new Set([
  "leaderLostUntil",
  "leaderAskedUntil",
  "handOverAt",
  "hasClientsUntil",
  "avoidsLeadingUntil",
]);

/**
 * Serializes the state with all times relative to now, so that the same situation at another time gives the same text. The
 * text includes the fields' names, and links to the web simulator carry its hash.
 */
export function encodeState(state: RaftState): string {
  const { now } = state;
  return JSON.stringify(state, (key, value: unknown) => {
    if (key === "now") return undefined;
    if (typeof value !== "number") return value;
    if (periodEnds.has(key)) return Math.max(0, value - now);
    if (!timestamps.has(key)) return value;
    // A quiesced node ignores its deadlines, so all its times are encoded as 0.
    return state.quiet ? 0 : value - now;
  });
}

/** Returns a 53-bit hash, from two FNV-1a rounds with different offsets over the UTF-16 code units. */
export function hashText(text: string): number {
  let low = 0x811c9dc5;
  let high = 0x9747b28c;
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    low = Math.imul(low ^ unit, 0x01000193);
    high = Math.imul(high ^ unit, 0x85ebca6b) ^ (high >>> 15);
  }
  return (high & 0x1fffff) * 0x1_0000_0000 + (low >>> 0);
}
