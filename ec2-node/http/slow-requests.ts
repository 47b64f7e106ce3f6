import type { WaitState } from "../../shared/health/status.ts";
import type { RequestTiming } from "../../shared/replica/requests.ts";

export const SLOW_MS = 1000;
/** A route gets one line for each main cause in this time. */
const LOG_INTERVAL_MS = 10_000;
/** The history covers the longest timeout of a request. */
const KEPT_MS = 70_000;
/** Shorter parts are within the error of the samples, and are not shown. */
const MIN_PART_MS = 50;

const CAUSES = {
  receiving: "receiving the request",
  turn: "waiting its turn",
  leader: "without a leader",
  replication: "replication and disk",
  applying: "applying",
  other: "other work",
} as const;

type Cause = keyof typeof CAUSES;

/** How the node spent the time between two samples. */
interface Interval {
  readonly from: number;
  readonly to: number;
  readonly parts: readonly (readonly [Cause, ms: number])[];
}

/**
 * Logs where a slow request's time went. To keep this off the path of fast requests, it samples what the node as a whole waits
 * for, and looks up a slow request's lifetime in those samples. Times are by `performance.now()`.
 */
export class SlowRequests {
  readonly #read: () => WaitState;
  readonly #log: (message: string) => void;
  readonly #history: Interval[] = [];
  readonly #logged = new Map<string, { readonly at: number; skipped: number }>();
  #last: { readonly at: number; readonly state: WaitState };

  constructor(read: () => WaitState, log: (message: string) => void) {
    this.#read = read;
    this.#log = log;
    this.#last = { at: performance.now(), state: read() };
  }

  /** Takes a sample. `lateMs` is how long the event loop has delayed it. */
  sample(lateMs: number): void {
    const { at: from, state: before } = this.#last;
    const [to, state] = [performance.now(), this.#read()];
    this.#last = { at: to, state };
    const applyMs = Math.max(0, Math.min(to - from, state.applyMs - before.applyMs));
    const diskMs = Math.max(0, Math.min(to - from - applyMs, state.diskWaitMs - before.diskWaitMs));
    const blockedMs = Math.max(lateMs, applyMs + diskMs);
    const parts = [
      ["applying", applyMs],
      ["replication", diskMs],
      ["turn", blockedMs - applyMs - diskMs],
      [state.waitsFor ?? before.waitsFor ?? "other", Math.max(0, to - from - blockedMs)],
    ] as const;
    this.#history.push({ from, to, parts });
    while (this.#history[0]!.to < to - KEPT_MS) this.#history.shift();
  }

  /** Logs a request that has just ended. `route` must not contain a key. */
  report(route: string, { startedAt, receivedAt, queuedMs }: RequestTiming): void {
    const now = performance.now();
    const spent = new Map<Cause, number>([
      ["receiving", receivedAt - startedAt],
      ["turn", queuedMs],
    ]);
    const acceptedAt = receivedAt + queuedMs;
    for (let at = this.#history.length - 1; at >= 0 && this.#history[at]!.to > acceptedAt; at--) {
      const { from, to, parts } = this.#history[at]!;
      const share = from >= acceptedAt ? 1 : (to - acceptedAt) / (to - from);
      for (const [cause, ms] of parts) spent.set(cause, (spent.get(cause) ?? 0) + share * ms);
    }
    const parts = [...spent].filter(([, ms]) => ms >= MIN_PART_MS).sort((a, b) => b[1] - a[1]);
    const kind = `${route} ${parts[0]?.[0]}`;
    const last = this.#logged.get(kind);
    if (last !== undefined && now < last.at + LOG_INTERVAL_MS) {
      last.skipped++;
      return;
    }
    this.#logged.set(kind, { at: now, skipped: 0 });
    const causes = parts.map(([cause, ms]) => `${seconds(ms)} ${CAUSES[cause]}`).join(", ");
    const skipped = last?.skipped ? ` (and ${last.skipped} more since the last such line)` : "";
    this.#log(`Slow request: ${route} took ${seconds(now - startedAt)}: ${causes}${skipped}`);
  }
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}
