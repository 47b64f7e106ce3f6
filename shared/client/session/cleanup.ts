import { isOutage } from "../../protocol/retry.ts";
import { ClientError } from "../errors.ts";
import type { Caller } from "../transport/call.ts";
import { perform } from "../transport/perform.ts";
import { CLEANUP_TIMEOUT_MS, destroyCall } from "./session.ts";

/** About as many locks as a cluster can hold. Any further session is left to expire. */
const MAX_PENDING = 10_000;
/** How many cleanups are retried at a time, which leaves half of a node's request queue to the program. */
const BATCH_SIZE = 64;
/** A batch that takes longer counts as gone, because Cloudflare Workers can cancel the request that runs it. */
const STALL_MS = 2 * CLEANUP_TIMEOUT_MS;

/** Cleans up one session. It must be safe to repeat at any later time. */
type CleanupTask = (caller: Caller) => Promise<unknown>;

/**
 * Ends the sessions that the program has given up. A new leader restarts every TTL, so a session that an outage has left behind
 * would block its lock for two more TTLs and a lock-delay. Failed cleanups are therefore retried after the client's next
 * successful request. No timer waits for that, so they keep no process alive.
 */
export class SessionCleanup {
  /** It has no `onSuccess`, so that a task that fails halfway does not trigger its own retry. */
  readonly #caller: Caller;
  readonly #pending = new Set<CleanupTask>();
  /** Counts the client's successful requests, so that one is noticed even while a cleanup hangs. */
  #successes = 0;
  /** When the retry in progress began. */
  #retryingSince: number | null = null;

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  /** Runs `task`, and remembers it if it meets an outage. `timeoutMs` applies to each call. Never rejects. */
  async run(task: CleanupTask, timeoutMs = CLEANUP_TIMEOUT_MS): Promise<void> {
    const successes = this.#successes;
    if ((await this.#attempt(task, timeoutMs)) || this.#pending.size >= MAX_PENDING) return;
    this.#pending.add(task);
    if (this.#successes > successes) this.recordSuccess();
  }

  /** Destroys a session whose keys, if any, start no lock-delay. Never rejects. */
  destroy(session: string, timeoutMs?: number): Promise<void> {
    return this.run((caller) => perform(caller, destroyCall(session)), timeoutMs);
  }

  readonly recordSuccess = (): void => {
    this.#successes++;
    if (this.#pending.size === 0) return;
    if (this.#retryingSince === null || performance.now() - this.#retryingSince > STALL_MS)
      void this.#retry();
  };

  async #retry(): Promise<void> {
    const [startedAt, successes] = [performance.now(), this.#successes];
    this.#retryingSince = startedAt;
    const retries = [...this.#pending].slice(0, BATCH_SIZE).map(async (task) => {
      const isDone = await this.#attempt(task, CLEANUP_TIMEOUT_MS);
      // A task that failed again moves to the end.
      if (this.#pending.delete(task) && !isDone) this.#pending.add(task);
      return isDone;
    });
    const hasProgressed = (await Promise.all(retries)).includes(true);
    if (this.#retryingSince !== startedAt) return;
    this.#retryingSince = null;
    if (hasProgressed || this.#successes > successes) this.recordSuccess();
  }

  /** Resolves with false if the task should be retried. */
  #attempt(task: CleanupTask, timeoutMs: number): Promise<boolean> {
    return task({ ...this.#caller, timeoutMs }).then(
      () => true,
      (error: unknown) => !isWorthRetrying(error),
    );
  }
}

/** Whether a cleanup has met an outage. Full disks do not count, because reads go on succeeding while they stay full. */
export function isWorthRetrying(error: unknown): boolean {
  return error instanceof ClientError && isOutage(error, true) && error.status !== 507;
}
