import { badInput, notDone, rethrowWriteError } from "../errors.ts";
import type { Caller } from "../transport/call.ts";
import { perform } from "../transport/perform.ts";
import type { Entry } from "./entry.ts";
import { getCall } from "./reads.ts";
import { writeCall } from "./writes.ts";

/**
 * Reads a key, and deletes it if it is unchanged. Indexes never repeat, so only one guarded delete of an entry succeeds. The
 * value comes from the read, because nodes store the results of writes.
 */
export async function take(
  caller: Caller,
  key: string,
  signal: AbortSignal | undefined,
): Promise<Entry | null> {
  const endsAt = performance.now() + caller.timeoutMs;
  for (;;) {
    const entry = usableEntry((await perform(inTime(), getCall(key), signal)).rows[0]);
    if (entry === null) return null;
    const call = writeCall({ delete: key, cas: entry.modifyIndex });
    if ((await perform(inTime(), call, signal).catch(rethrowWriteError)).ok) return entry;
  }

  function inTime(): Caller {
    const timeoutMs = Math.ceil(endsAt - performance.now());
    if (timeoutMs > 0) return { ...caller, timeoutMs };
    throw notDone(503, "timeout", `take did not finish within ${caller.timeoutMs} ms`);
  }
}

/** Returns null for a missing key. Throws ClientError `bad-key` if a session holds the key. */
export function usableEntry(entry: Entry | undefined): Entry | null {
  if (entry === undefined) return null;
  if (entry.session === null) return entry;
  const message = `the key ${JSON.stringify(entry.key)} belongs to a held lock or a registration; store data under another key`;
  throw badInput("bad-key", message);
}
