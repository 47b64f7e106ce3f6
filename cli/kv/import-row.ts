import { checkKey } from "../../shared/client/calls/input.ts";
import { EXPIRY_TIME_RANGE, isExpiresAt, MAX_EXPIRING_VALUE_BYTES } from "../../shared/protocol/expiry.ts";
import { FLAGS_RANGE, parseFlags } from "../../shared/store/keys/flags.ts";
import { bareName } from "../../shared/util/bare-name.ts";
import type { ImportedKey } from "./calls.ts";
import { isDotKey, MAX_VALUE_BYTES } from "./calls.ts";
import type { Row } from "./json-rows.ts";
import { NumberText } from "./json-rows.ts";

export const FORM = 'expected a JSON array of {"key":…,"flags":0,"value":BASE64}';
export const ETCD_ADVICE =
  "it looks like etcd JSON, which has base64 keys. To convert it, see docs/start/from-etcd-or-consul.md";
/** The names for an expiry in our client, Deno KV, Workers KV, Redis and etcd, as `bareName` spells them. */
const EXPIRY_NAME =
  /^(p?ttl|timetolive|maxage|exp|expiry|expiration|expires?|validuntil|ex|px|keepttl|lease)(ttl|in|at|on|after|date|time|timestamp|id)?(ms|millis|milliseconds|s|secs?|seconds)?$/;
/** Nearly every entry has only these names, which need no closer look. */
const USUAL_NAMES = new Set(["key", "flags", "value", "expiresAt"]);

/** What a field's name alone says about the entry. */
function kindOf(name: string): "etcd" | "unknown-expiry" | "other" {
  if (USUAL_NAMES.has(name)) return "other";
  const bare = bareName(name);
  if (/^(mod|create)revision$/.test(bare)) return "etcd";
  return EXPIRY_NAME.test(bare) && name.toLowerCase() !== "expiresat" ? "unknown-expiry" : "other";
}

/** Throws for a field that asks for an expiry under another name, because the key would be imported as a permanent one. */
function checkField(name: string, value: unknown): void {
  if (kindOf(name) === "unknown-expiry" && value !== null && value !== false)
    throw new Error(
      `unknown field ${JSON.stringify(name)}; for an expiring key, set "expiresAt" in milliseconds since 1970`,
    );
}

/** Parses one entry. As in Consul, field names are case-insensitive, so a saved `?recurse` response can be imported too. */
export function readRow(row: Row, at: number): ImportedKey {
  const fields = new Map<string, unknown>();
  for (const [name, given] of row) {
    if (kindOf(name) === "etcd") throw new Error(ETCD_ADVICE);
    fields.set(name.toLowerCase(), given);
  }
  const key = fields.get("key");
  if (typeof key !== "string") throw new Error(`entry ${at + 1} has a missing or non-string "key"; ${FORM}`);
  try {
    for (const [name, given] of row) checkField(name, given);
    if (!isDotKey(key)) checkKey(key);
    const put = { key, value: readValue(fields.get("value")), flags: readFlags(fields.get("flags")) };
    const expiryTime = fields.get("expiresat") ?? null;
    if (expiryTime === null) return put;
    if (put.value.length <= MAX_EXPIRING_VALUE_BYTES)
      return { ...put, expiresAt: readExpiryTime(expiryTime) };
    throw new Error(
      `the value is ${put.value.length} bytes, but the limit for an expiring key is ${MAX_EXPIRING_VALUE_BYTES}`,
    );
  } catch (error) {
    throw new Error(`entry ${at + 1}, key ${JSON.stringify(key.slice(0, 600))}: ${(error as Error).message}`);
  }
}

function readValue(value: unknown): Uint8Array<ArrayBuffer> {
  if (value === null) return new Uint8Array();
  if (value === undefined) throw new Error('"value" is missing');
  // Remove line breaks, which the `base64` program inserts.
  const base64 = typeof value === "string" ? value.replace(/[\r\n]/g, "") : null;
  if (base64 === null || base64.length % 4 !== 0 || !/^[A-Za-z0-9+/]*={0,2}$/.test(base64))
    throw new Error("the value is not valid base64");
  const bytes = Buffer.from(base64, "base64");
  if (bytes.length <= MAX_VALUE_BYTES) return bytes;
  throw new Error(`the value is ${bytes.length} bytes, but the limit is ${MAX_VALUE_BYTES}`);
}

function readExpiryTime(expiryTime: unknown): number {
  const ms = expiryTime instanceof NumberText ? Number(expiryTime.digits) : null;
  if (isExpiresAt(ms)) return ms;
  throw new Error(`"expiresAt" must be ${EXPIRY_TIME_RANGE}`);
}

function readFlags(flags: unknown): bigint {
  if (flags === undefined || flags === null) return 0n;
  if (flags instanceof NumberText && parseFlags(flags.digits) !== null) return BigInt(flags.digits);
  throw new Error(`"flags" must be ${FLAGS_RANGE}`);
}
