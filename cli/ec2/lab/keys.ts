import { randomInt } from "node:crypto";
import { RaftLiteError } from "../../../shared/errors.ts";
import { fieldsOf } from "../../../shared/util/json.ts";
import { messageText } from "../../lab/evidence/exchange.ts";
import { requestJson } from "../../support/cluster/http-json.ts";

export interface LabPair {
  readonly key: string;
  readonly value: string;
}

export const LAB_PAIRS: readonly LabPair[] = [
  { key: "x", value: "5" },
  { key: "y", value: "10" },
  { key: "z", value: "20" },
];

export const REQUEST_TIMEOUT_MS = 10_000;

/**
 * Returns `pairs` if writing them destroys nothing, and otherwise all with the same random suffix on their keys. Throws
 * `unreachable` and `read-failed`.
 */
export async function harmlessPairs(
  url: string,
  pairs: readonly LabPair[],
  token: string | null,
): Promise<LabPair[]> {
  for (let suffix = ""; ; suffix = String(randomInt(100_000, 1_000_000))) {
    const tried = pairs.map(({ key, value }) => ({ key: key + suffix, value }));
    if ((await Promise.all(tried.map((pair) => isHarmless(url, pair, token)))).every(Boolean)) return tried;
  }
}

/** Whether the key is absent, or is as an earlier run has left it. SET would reset flags and expiry, and disturb a lock. */
async function isHarmless(url: string, { key, value }: LabPair, token: string | null): Promise<boolean> {
  const {
    status,
    body,
    text = "",
  } = await requestJson(`${url}/v1/kv/${key}`, { timeoutMs: REQUEST_TIMEOUT_MS, token });
  if (status === 404) return true;
  if (status !== 200) {
    throw new RaftLiteError(
      "read-failed",
      `cannot tell whether the key ${key} exists: ${messageText(`HTTP ${status}`, text)}`,
    );
  }
  const { Value, Flags, ExpiresAt, Session } = fieldsOf(Array.isArray(body) ? body[0] : null);
  return Value === btoa(value) && Flags === 0 && ExpiresAt === undefined && !Session;
}
