import { RaftLiteError } from "../../shared/errors.ts";
import { SILENCE_MS } from "../../shared/groups/defaults.ts";
import { HOLD_BACK_MS, LEADER_LOOKUP_MS } from "../config/defaults.ts";
import { withTimeout } from "../platform/with-timeout.ts";

/** A node is silent if it leaves a probe unanswered for this long. A healthy node may hold it back that long while it opens. */
const PROBE_TIMEOUT_MS = HOLD_BACK_MS;
/** The pause between the probes of a slow call doubles up to this limit, because each probe is billed. */
const MAX_PROBE_PAUSE_MS = 4 * SILENCE_MS;
/** An overloaded node may refuse a probe and still finish the call. So only this many failures in a row, about 30 s, count. */
const MAX_FAILED_PROBES = 5;

export interface SilenceWatch {
  /** When the response is overdue, and the first probe is sent. */
  readonly dueMs: number;
  /** Sends the node a separate request that changes nothing. Resolves with whether the node has responded. */
  probe(): Promise<boolean>;
  /** Called when a probe has failed, or has taken longer than a round trip. The node may only be busy. */
  onSuspicion(): void;
  /** Returns false once the response is no longer needed. */
  isWanted(): boolean;
}

export class SilenceError extends RaftLiteError {
  constructor(id: string) {
    const message = `node ${id} is not responding; it may have executed the request`;
    super("node-unreachable", message, { status: 503, details: { outcome: "unknown" } });
  }
}

/**
 * Settles as `call` does, or rejects with a SilenceError if node `id` stops answering probes. In an outage a call may hang
 * instead of failing, and only a probe tells that from a slow method.
 */
export async function unlessSilent<Result>(
  id: string,
  call: Promise<Result>,
  watch: SilenceWatch,
): Promise<Result> {
  const ended = Promise.allSettled([call]);
  const roundTripMs = Math.min(LEADER_LOOKUP_MS, watch.dueMs / 2);
  let pauseMs = watch.dueMs;
  let failedProbes = 0;
  while (!(await withTimeout(pauseMs, ended)) && watch.isWanted()) {
    pauseMs = Math.min(2 * pauseMs, MAX_PROBE_PAUSE_MS);
    const answered = Promise.race([ended, watch.probe()]);
    if (!(await withTimeout(roundTripMs, answered))) watch.onSuspicion();
    const answer = await withTimeout(PROBE_TIMEOUT_MS - roundTripMs, answered);
    failedProbes = answer ? 0 : failedProbes + 1;
    if (answer === undefined || failedProbes === MAX_FAILED_PROBES) throw new SilenceError(id);
  }
  return await call;
}
