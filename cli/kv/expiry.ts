import { usageError } from "../../shared/config/usage-error.ts";
import { expiryDurationMs } from "../../shared/http/duration.ts";
import { isExpireInMs, MIN_EXPIRE_IN_MS } from "../../shared/protocol/expiry.ts";

/** Parses the duration of `--expire-in` or `--ttl`, and returns milliseconds. Throws a usage error. */
export function readExpireIn(flag: string, text: string): number {
  const wrong = (why: string) => usageError(`${flag}: ${JSON.stringify(text)} ${why}`);
  if (/^\d+(\.\d+)?$/.test(text)) throw wrong("has no unit; use a duration such as 30s, 5m, 24h or 7d");
  const ms = expiryDurationMs(text);
  if (ms === null) throw wrong("is not a valid duration; use a value such as 30s, 5m, 1h30m or 7d");
  if (isExpireInMs(ms)) return ms;
  throw wrong(ms < MIN_EXPIRE_IN_MS ? "is shorter than 1s" : "is longer than 10 years (3650d)");
}
