import { MAX_KEY_BYTES } from "./keys.ts";

/**
 * A hash function for keys. Each instance has its own random weights, so a client cannot choose keys that collide more often
 * than others (Dietzfelbinger, "Universal Hashing and k-Wise Independent Random Variables via Integer Arithmetic without
 * Primes", 1996). The weights must stay secret, so nothing that a client can see may depend on a hash.
 */
export class KeyHash {
  readonly #weights: Int32Array;

  /** `weights` has a multiplier for each byte position in a key, followed by the hash's start value. */
  constructor(weights = crypto.getRandomValues(new Int32Array(MAX_KEY_BYTES + 1))) {
    this.#weights = weights;
  }

  /** A 32-bit hash of up to MAX_KEY_BYTES bytes. Its upper bits are better distributed than the lower ones. */
  of(bytes: Uint8Array, offset: number, length: number): number {
    const weights = this.#weights;
    let sum = weights[MAX_KEY_BYTES]!;
    // Add 1 to each byte, so that trailing zero bytes affect the hash.
    for (let at = 0; at < length; at++) sum = (sum + Math.imul(bytes[offset + at]! + 1, weights[at]!)) | 0;
    // Mix the bits. The sum is linear, so keys like `k1`, `k2`, `k3` would get evenly spaced hashes, and two such series
    // could collide in a hash table key after key.
    return Math.imul(sum ^ (sum >>> 16), 0x9e3779b1);
  }
}
