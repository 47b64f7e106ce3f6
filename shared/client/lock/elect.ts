import type { ClientError } from "../errors.ts";
import type { Lock } from "./held-lock.ts";
import type { LockOptions } from "./lock.ts";
import { LockAttempts } from "./lock.ts";
import type { LockClient } from "./lock-client.ts";

/** See `Client.elect`. */
export async function elect<Result>(
  client: LockClient,
  name: string,
  lead: (lock: Lock) => Result | Promise<Result>,
  options: LockOptions,
): Promise<Result> {
  const { signal } = options;
  for (let terms = 0; ; terms++) {
    const acquisition = new LockAttempts(client, name, options, terms > 0);
    const lock = await acquisition.wait(true);
    const resign = (): void => acquisition.end.abort(signal?.reason);
    signal?.addEventListener("abort", resign);
    try {
      signal?.throwIfAborted();
      const result = await lead(lock);
      if (!wasInterrupted(lock, signal)) return result;
    } catch (error) {
      // Errors after an interruption are ignored, because aborted work can fail in many ways.
      if (!wasInterrupted(lock, signal)) throw error;
    } finally {
      signal?.removeEventListener("abort", resign);
      await lock.release();
    }
  }
}

/**
 * Whether the lock was lost or the call was aborted. A release by `lead` itself also fires `lost`, but does not count,
 * because `lead` must not run again then.
 */
function wasInterrupted({ lost }: Lock, signal: AbortSignal | undefined): boolean {
  return lost.aborted && (signal?.aborted || (lost.reason as ClientError).code !== "lock-released");
}
