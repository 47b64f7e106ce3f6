import type { PolicyParts } from "../../replica/policy-parts.ts";
import { LeaderRequests } from "../../replica/timers/leader-requests.ts";
import type { CommandBytes, Payload } from "../../storage/entry.ts";
import type { UnappliedCommand } from "../locks/admission.ts";
import type { StoreKind } from "../store-kind.ts";
import { ExpiredDeletions } from "./expired-deletions.ts";
import { ExpiredReads } from "./expired-reads.ts";
import { KeyExpiry } from "./key-expiry.ts";

/** While the log's time is further ahead of the leader's wall clock than this, TTLs count from that clock. */
const MAX_LEAD_MS = 1000;
/** An RPC takes no more expired keys once their total length reaches this. */
const MAX_RPC_CHARACTERS = 32 << 10;

/**
 * Key expiry at a replica. A key is gone only when a log entry has deleted it, and only the leader's wall clock decides that:
 *
 * - key-expiry.ts deletes all due keys, in rounds.
 * - expired-deletions.ts deletes particular keys earlier, because a condition or a read is about to see them.
 * - expired-reads.ts finds those keys for a read at any node, and asks the leader.
 */
export class Expiry {
  readonly reads: ExpiredReads;
  readonly #parts: PolicyParts<StoreKind>;
  readonly #deletions: ExpiredDeletions;

  constructor(parts: PolicyParts<StoreKind>) {
    const { kind, services } = parts;
    this.#parts = parts;
    const deletions = services.attach(new ExpiredDeletions(parts, kind.expiries));
    // These requests have RPCs of their own, so that no renewal waits for a commit.
    const requests = new LeaderRequests(parts, {
      parity: 1,
      maxRpcs: Number.POSITIVE_INFINITY,
      maxCharacters: MAX_RPC_CHARACTERS,
      outcome: "none",
      timeoutMessage: "timed out waiting for a leader to delete the read's expired keys",
      questionOf: (keys) => ({ timers: [], expired: [...new Set(keys)] }),
      serve: ({ expired }, respond) => expired && deletions.serve(expired, respond),
    });
    this.#deletions = deletions;
    this.reads = new ExpiredReads(parts, services.attach(requests), kind.expiries);
    services.attach(new KeyExpiry(parts, kind));
  }

  /** At the leader, appends the deletions of the expired keys that a command would see. Returns why it must wait, or null. */
  deleteSeenBy(
    command: CommandBytes,
    unapplied: () => Iterable<UnappliedCommand>,
    now: number,
  ): string | null {
    const index = this.#deletions.ensure(() => this.#parts.kind.expiries.observedBy(command, unapplied), now);
    return typeof index === "string" ? index : null;
  }

  /**
   * Replaces the command's TTLs with expiry times, if the log's time is ahead. Replicas count a TTL from the entry's time, but
   * keys are deleted by the wall clock, so they would outlive their TTL by the log's lead. Only the leader can correct that:
   * replicas of all releases must apply an entry alike. Duplicates are recognised by their origin, so the changed bytes do not
   * affect retries.
   */
  byWallClock(command: Payload): Payload {
    const { kind, logClock } = this.#parts;
    if (command.time - logClock.lastWallTime <= MAX_LEAD_MS) return command;
    return {
      ...command,
      bytes: kind.expiries.withExpiryTimes(command.schema, command.bytes, logClock.lastWallTime),
    };
  }
}
