import type { Load } from "../observe/load.ts";
import type { Clock } from "../ports.ts";
import type { RequestChecks } from "../request-checks.ts";
import type { RequestOptions } from "../requests.ts";
import type { LeaderRequestParts } from "./leader-requests.ts";
import { LeaderRequests } from "./leader-requests.ts";
import type { LeaderTimers } from "./leader-timers.ts";

interface RenewalParts extends LeaderRequestParts {
  readonly checks: RequestChecks;
  readonly clock: Clock;
  readonly load: Load;
  readonly timers: LeaderTimers;
}

/** Without a limit, thousands of RPCs would pile up while there is no leader. */
const MAX_RPCS = 16;

/** Has the leader restart timers (leader-timers.ts). A renewal creates no log entry. */
export class Renewals {
  /** A service. Attach it before the timers, so that a renewal still prevents an expiry in the same turn. */
  readonly requests: LeaderRequests;
  readonly #parts: RenewalParts;

  constructor(parts: RenewalParts) {
    this.#parts = parts;
    this.requests = new LeaderRequests(parts, {
      parity: 0,
      maxRpcs: MAX_RPCS,
      maxCharacters: Number.POSITIVE_INFINITY,
      outcome: "unknown",
      timeoutMessage: "timed out waiting for a leader to confirm the renewal",
      questionOf: (timers) => ({ timers }),
      serve({ timers, expired }, respond) {
        // A request with `expired` belongs to key expiry, which serves it.
        if (expired === undefined) parts.timers.renew(timers, respond);
      },
    });
  }

  /** See `NodeApi.renew`. */
  renew(name: string, options: RequestOptions): Promise<void> {
    const { checks, clock, load } = this.#parts;
    const refusal = checks.refusalOf(options, this.requests.waiting);
    if (refusal) return Promise.reject(refusal);
    load.reads++;
    return this.requests.ask([name], clock.now() + options.timeoutMs);
  }
}
