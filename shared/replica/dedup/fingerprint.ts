import { crc32cOfBody } from "../../storage/crc32c.ts";

/**
 * A fingerprint tells a retry from another write under the same idempotency key. The node that accepts a write computes it,
 * because the log cannot show what the client sent: the leader rewrites expiring puts, and logs an object's change instead of
 * its command.
 *
 * It only selects the response. Replicas skip a repeated id whatever its fingerprint, so they agree with releases that have
 * none. Nodes of different releases compare fingerprints, so the same request must keep the same one.
 */

/** Stands for an unknown fingerprint, which matches every other. */
export const NO_FINGERPRINT = 0;

/** Returns a fingerprint of 30 bits, which V8 keeps as a small integer on every platform. */
export function fingerprintOf(schema: number, bytes: Uint8Array): number {
  // `|| 1` avoids `NO_FINGERPRINT`.
  return crc32cOfBody(bytes, schema >>> 0) >>> 2 || 1;
}

/** Identifies a write by `text`, which its client has sent. For routes whose command depends on more than the request. */
export function sentAs<Options extends { readonly call?: object | undefined }>(
  options: Options,
  schema: number,
  text: string,
): Options {
  if (options.call === undefined) return options;
  return {
    ...options,
    call: { ...options.call, fingerprint: fingerprintOf(schema, new TextEncoder().encode(text)) },
  };
}

/** Whether two fingerprints prove that their writes differ. */
export function differ(first: number, later: number = NO_FINGERPRINT): boolean {
  return first !== later && first !== NO_FINGERPRINT && later !== NO_FINGERPRINT;
}
