import type { Timings } from "../replica/defaults.ts";
import { MIN_HEARTBEATS_PER_ELECTION_TIMEOUT } from "../replica/defaults.ts";
import { wholeNumber } from "./numbers.ts";
import { usageError } from "./usage-error.ts";

/** The upper limit for timing settings. A larger value is most likely a typo. */
export const MAX_TIMING_MS = 600_000;
export const MAX_HEARTBEAT_MS = MAX_TIMING_MS / 10;

interface TimeoutRange {
  readonly min: number;
  readonly max: number;
}

/** The names of the two settings, for errors. */
interface TimingNames {
  readonly heartbeat: string;
  readonly election: string;
}

/** Parses the timing settings from text: `heartbeat` in milliseconds and `electionTimeout` as MIN-MAX. Throws usage errors. */
export function parseTimings(
  typed: { readonly heartbeat?: string | undefined; readonly electionTimeout?: string | undefined },
  base: Timings,
  names: TimingNames,
): Timings {
  const { heartbeat, electionTimeout } = typed;
  const heartbeatMs =
    heartbeat === undefined ? null : wholeNumber(names.heartbeat, heartbeat, 1, MAX_HEARTBEAT_MS);
  const election = electionTimeout === undefined ? null : readRange(electionTimeout, names.election);
  return chooseTimings(base, heartbeatMs, election, names);
}

/**
 * Returns a node's timings. A null setting is taken from `base`, and adjusted to the other setting if necessary: a longer
 * heartbeat, for example, stretches the election timeout. Throws a usage error for an election timeout below three
 * heartbeats, because the nodes would not honour it and would wait three heartbeats anyway.
 */
export function chooseTimings(
  base: Timings,
  heartbeatMs: number | null,
  electionTimeout: TimeoutRange | null,
  names: TimingNames,
): Timings {
  if (electionTimeout === null) {
    const heartbeat = heartbeatMs ?? base.heartbeatMs;
    const stretch = Math.max(1, heartbeat / base.heartbeatMs);
    return {
      ...base,
      heartbeatMs: heartbeat,
      electionTimeoutMinMs: Math.ceil(base.electionTimeoutMinMs * stretch),
      electionTimeoutMaxMs: Math.ceil(base.electionTimeoutMaxMs * stretch),
    };
  }
  const { min, max } = electionTimeout;
  if (min >= max) {
    throw usageError(
      `${names.election} ${min}-${max}: MIN must be less than MAX, or elections would always collide`,
    );
  }
  const maxHeartbeatMs = Math.floor(min / MIN_HEARTBEATS_PER_ELECTION_TIMEOUT);
  if (heartbeatMs !== null && heartbeatMs > maxHeartbeatMs) {
    throw usageError(
      `${names.election} ${min}-${max} with ${names.heartbeat} ${heartbeatMs}: MIN must be at least ` +
        `${MIN_HEARTBEATS_PER_ELECTION_TIMEOUT} heartbeats (${MIN_HEARTBEATS_PER_ELECTION_TIMEOUT * heartbeatMs} ms)`,
    );
  }
  return {
    ...base,
    heartbeatMs: heartbeatMs ?? Math.min(base.heartbeatMs, maxHeartbeatMs),
    electionTimeoutMinMs: min,
    electionTimeoutMaxMs: max,
  };
}

function readRange(text: string, name: string): TimeoutRange {
  const [, min, max] = /^(\d+)-(\d+)$/.exec(text) ?? [];
  if (min === undefined || max === undefined) {
    throw usageError(`${name}: "${text}" is invalid; use MIN-MAX in milliseconds, for example 500-1000`);
  }
  return {
    min: wholeNumber(`${name} MIN`, min, MIN_HEARTBEATS_PER_ELECTION_TIMEOUT, MAX_TIMING_MS),
    max: wholeNumber(`${name} MAX`, max, MIN_HEARTBEATS_PER_ELECTION_TIMEOUT, MAX_TIMING_MS),
  };
}
