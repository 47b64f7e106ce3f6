import { hasCode } from "../errors.ts";
import { MIN_KEPT_MS } from "../protocol/idempotency-key.ts";
import type { LogClock } from "../replica/log/log-clock.ts";
import type { ReplicaOptions } from "../replica/options.ts";
import type { Policy } from "../replica/policy.ts";
import type { PolicyParts } from "../replica/policy-parts.ts";
import type { Clock } from "../replica/ports.ts";
import { mintId } from "../replica/ports.ts";
import type { CommandOutcome, RequestOptions } from "../replica/requests.ts";
import type { IdempotencyKey } from "../storage/entry.ts";
import { SEED_MARK } from "../storage/entry.ts";

interface SeededOptions extends RequestOptions {
  /** Tells the simulator each idempotency key of the command. */
  readonly onSeeded?: (call: IdempotencyKey) => void;
}

/** The policy of `defineStateMachine`. */
export function seedingPolicy(parts: PolicyParts): Policy {
  return { execute: (options, accept) => executeSeeded(parts, options, accept) };
}

/**
 * Executes a command that has no idempotency key under one with 128 random bits. A handler's random numbers are derived from
 * the entry's origin (entry-random.ts), which would otherwise be counters that clients can guess. Every release puts an
 * idempotency key into the origin, so all replicas and replays draw the same numbers.
 *
 * The id is short-lived, because all nodes remember it until it expires. If it expires first, because there was no leader or
 * this node's clock is behind, the command has not run and gets a new id.
 */
async function executeSeeded(
  parts: { readonly clock: Clock; readonly logClock: LogClock; readonly options: ReplicaOptions },
  options: SeededOptions,
  execute: (options: RequestOptions) => Promise<CommandOutcome>,
): Promise<CommandOutcome> {
  const { clock } = parts;
  const deadline = clock.now() + options.timeoutMs;
  let time = parts.logClock.now();
  for (let { timeoutMs } = options; ; timeoutMs = Math.max(1, deadline - clock.now())) {
    const call = { id: SEED_MARK + mintId(parts.options.host), until: Math.ceil(time) + MIN_KEPT_MS };
    options.onSeeded?.(call);
    try {
      const { time: _, ...outcome } = await execute({ ...options, timeoutMs, call });
      return outcome;
    } catch (error) {
      if (!hasCode(error, "call-expired") || clock.now() >= deadline) throw error;
      time = Math.max(parts.logClock.now(), error.details.time as number);
    }
  }
}
