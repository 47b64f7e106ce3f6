import type { RaftLiteError } from "../../errors.ts";
import { EXPIRY_TIME_RANGE, isExpireInMs, isExpiresAt } from "../../protocol/expiry.ts";
import type { Expiry } from "../../store/commands/operation-rules.ts";
import { expiryDurationMs } from "../duration.ts";
import { httpError } from "../http-error.ts";
import { kindOf } from "../json.ts";
import type { Query } from "../parameters.ts";

/** Parses the expiry of a put: `?expire-in`, or the fields of a batch's `putExpiring`. Errors are `bad-expiry` (400). */

export const EXPIRY_ADVICE =
  'use PUT /v1/kv/KEY?expire-in=5m, or in a batch {"putExpiring":"KEY","value":"5","expireIn":"5m"}';

/** The expiry of a request that has `?expire-in`. */
export function expiryOfQuery({ parameters }: Query): Expiry {
  if (parameters.has("acquire") || parameters.has("release"))
    throw badExpiry(
      "?expire-in cannot be combined with ?acquire or ?release: a lock expires with its session's TTL",
    );
  const given = parameters.getAll("expire-in");
  if (given.length > 1) throw badExpiry(`?expire-in must be specified only once, not ${given.length} times`);
  return duration("?expire-in", given[0]);
}

/** The expiry of the `putExpiring` at `position`. A field that is null counts as absent. */
export function expiryOfOperation(fields: Readonly<Record<string, unknown>>, position: number): Expiry {
  const { expireIn = null, expiresAt = null } = fields;
  if ((expireIn === null) === (expiresAt === null)) {
    const found = expireIn === null ? "neither" : "both";
    throw badExpiry(
      `"putExpiring" requires exactly one of "expireIn" and "expiresAt"; it has ${found}`,
      position,
    );
  }
  if (expireIn !== null) return duration('"expireIn"', expireIn, position);
  if (isExpiresAt(expiresAt)) return { atMs: expiresAt };
  throw badExpiry(`invalid "expiresAt" value ${shown(expiresAt)}; expected ${EXPIRY_TIME_RANGE}`, position);
}

function duration(name: string, given: unknown, position?: number): Expiry {
  const ms = typeof given === "string" ? expiryDurationMs(given) : null;
  if (isExpireInMs(ms)) return { inMs: Math.round(ms) };
  const expected = "a duration with a unit, such as 30s, 5m, 24h or 7d, from 1s to 3650d (10 years)";
  throw badExpiry(`invalid ${name} value ${shown(given)}; expected ${expected}`, position);
}

function shown(value: unknown): string {
  if (typeof value === "string") return JSON.stringify(value.slice(0, 40));
  return typeof value === "number" ? String(value) : kindOf(value);
}

export function badExpiry(message: string, position?: number): RaftLiteError {
  if (position === undefined) return httpError(400, "bad-expiry", message);
  return httpError(400, "bad-expiry", `operation ${position}: ${message}`, { operation: position });
}
