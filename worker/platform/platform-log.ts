import type { PlatformError } from "../../shared/groups/platform-error.ts";
import { printable } from "../../shared/text/printable.ts";

/** Thousands of requests may meet the same error, so an isolate logs each reason once in this time. */
const REPEATED_AFTER_MS = 10_000;
/**
 * How many error messages are remembered to suppress repeated log lines. Some of Cloudflare's messages contain a unique
 * reference id, so without a limit the map would grow forever.
 */
const MAX_REASONS = 100;

const loggedAt = new Map<string, number>();

/** Logs that a call to the Durable Object of that name has failed. */
export function logFailedRequest(name: string, { kind, reason }: PlatformError): void {
  const now = Date.now();
  if (Math.abs(now - (loggedAt.get(reason) ?? Number.NEGATIVE_INFINITY)) < REPEATED_AFTER_MS) return;
  loggedAt.delete(reason);
  loggedAt.set(reason, now);
  if (loggedAt.size > MAX_REASONS) loggedAt.delete(loggedAt.keys().next().value!);
  console.error(`raft-lite: a call to the object ${printable(name)} failed (${kind}): ${reason}`);
}
