import type { KeyPreview } from "../../../shared/http/observe/observe-reply.ts";
import { MAX_EXPIRING_VALUE_BYTES } from "../../../shared/protocol/expiry.ts";
import { keyTarget } from "../../../shared/protocol/key-target.ts";
import type { PageResponse } from "../requests.ts";
import { post } from "../requests.ts";
import type { SeenNode } from "../seen-node.ts";
import type { WriteFailure } from "../write-failure.ts";
import { failureOf } from "../write-failure.ts";

/** The limit of a request's body. */
const MAX_VALUE_BYTES = 1_048_576;
/**
 * The largest value that is saved through the JSON batch route. JSON escapes may turn one byte into six, so a larger value
 * could exceed the size limit of a request.
 */
const MAX_BATCH_VALUE_BYTES = 128 * 1024;

export interface KeyChange
  extends Pick<KeyPreview, "key" | "flags" | "exactFlags" | "modifyIndex" | "expiresAt"> {
  /** null deletes the key. An Error says why the user's text is invalid. */
  readonly value: string | null | Error;
  /** Instead of `expiresAt`: a duration such as `5m`. The node checks it. */
  readonly expireIn?: string | undefined;
}

/**
 * Sets or deletes a key, provided that it has not changed since it was read. An absent key has the index 0. Without
 * `expiresAt` and `expireIn`, the key does not expire. Resolves with null on success, and never rejects.
 */
export async function changeKey(node: SeenNode | undefined, change: KeyChange): Promise<WriteFailure | null> {
  const { value, modifyIndex: cas, expiresAt, expireIn } = change;
  const refused = (cause: string) => ({ cause, isCertain: true });
  if (value instanceof Error) return refused(value.message);
  if (node === undefined) return refused("no nodes are responding");
  const expires = (expiresAt ?? expireIn) !== undefined;
  const bytes = new Blob([value ?? ""]).size;
  const limit = expires ? MAX_EXPIRING_VALUE_BYTES : MAX_VALUE_BYTES;
  if (bytes > limit)
    return refused(
      `the value is ${bytes.toLocaleString("en")} bytes, and the limit is ${limit.toLocaleString("en")}${expires ? " for an expiring key" : ""}`,
    );
  const answer = await (value === null ? remove(node, change) : put(node, change, value, expires, bytes));
  if (answer.ok && answer.body) return null;
  if (answer.ok)
    return refused(
      cas === 0 ? "this key already exists" : "the key has changed or was deleted since you opened it",
    );
  if (answer.problem.code === "bad-expiry" && expireIn !== undefined)
    return refused(
      "the expiry needs a unit (s, m, h or d) after each number, and must be between 1s and 3650d",
    );
  return failureOf(answer);
}

/** Uses a transaction, because a delete with `cas` also succeeds if the key is already gone. */
async function remove(
  { url }: SeenNode,
  { key: Key, modifyIndex: Index }: KeyChange,
): Promise<PageResponse<unknown>> {
  const operations = [{ KV: { Verb: "check-index", Key, Index } }, { KV: { Verb: "delete", Key } }];
  const answer = await post(`${url}/v1/txn`, operations, "PUT");
  return !answer.ok && "Errors" in answer.problem ? { ok: true, body: false } : answer;
}

async function put(
  { url }: SeenNode,
  change: KeyChange,
  value: string,
  expires: boolean,
  bytes: number,
): Promise<PageResponse<unknown>> {
  const { key, exactFlags: flags = String(change.flags), modifyIndex: cas, expiresAt, expireIn } = change;
  // Send a large value as the raw body of a PUT, because JSON escapes could push a batch over the size limit. The keys `.`
  // and `..` always use a batch, because the browser would remove them from a URL path. So does an expiring key, because a
  // PUT cannot name an expiry time; its value fits as base64.
  if (!expires && bytes > MAX_BATCH_VALUE_BYTES && !/^\.\.?$/.test(key))
    return await post(url + keyTarget(key, [`cas=${cas}`, `flags=${flags}`]), value, "PUT");
  const operation = expires
    ? {
        putExpiring: key,
        base64: new TextEncoder().encode(value).toBase64(),
        flags,
        cas,
        expiresAt,
        expireIn,
      }
    : { put: key, value, flags, cas };
  // Remove the quotes around `flags` in the JSON text. The node expects a JSON number, but a JavaScript number would round a
  // 64-bit value.
  const batch = JSON.stringify({ ops: [operation] }).replace(/,"flags":"(\d+)"/, ',"flags":$1');
  const answer = await post<{ results: { ok: boolean }[] }>(`${url}/v1/kv`, batch);
  return answer.ok ? { ok: true, body: answer.body.results[0]?.ok } : answer;
}
