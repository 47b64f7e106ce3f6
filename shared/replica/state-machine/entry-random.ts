import type { LogEntry } from "../../storage/entry.ts";
import { RESTORED_MARK } from "../../storage/entry.ts";

/**
 * Random numbers that are derived from a log entry. Nodes recompute them at every replay, so the algorithm is part of the
 * stored format and must never change. The numbers are not secret.
 */

/**
 * Returns a command's random seed: 32 hex digits that are unique to the command, even across clusters. Restoring a backup
 * changes the index, origin and cluster id from which the seed is computed. So the restore saves the old seed in the entry's
 * new origin, and a replay still draws the same numbers.
 */
export function seedOf({ clusterId = "", index, data: { origin, time } }: LogEntry): string {
  if (origin?.node[0] === RESTORED_MARK) return origin.node.slice(1);
  const source = origin ? `${origin.node} ${origin.boot} ${origin.sequence}` : index;
  return new SeededRandom(`${clusterId} ${source} ${time}`).hex();
}

/** A deterministic random generator: a 128-bit sponge construction over ChaCha's quarter round (RFC 8439, section 2.1). */
export class SeededRandom {
  #a = 0;
  #b = 0;
  #c = 0;
  #d = 0;

  constructor(seed: string) {
    for (let at = 0; at < seed.length; at++) {
      this.#a ^= seed.charCodeAt(at);
      this.#next();
    }
  }

  /** 32 bits, unsigned. */
  #next(): number {
    // Add a constant first. The rounds below map an all-zero state to itself, so the generator could otherwise return 0
    // forever.
    let a = (this.#a + 0x9e37_79b9) | 0;
    let b = this.#b;
    let c = this.#c;
    let d = this.#d;
    for (let round = 0; round < 3; round++) {
      a = (a + b) | 0;
      d = rotate(d ^ a, 16);
      c = (c + d) | 0;
      b = rotate(b ^ c, 12);
      a = (a + b) | 0;
      d = rotate(d ^ a, 8);
      c = (c + d) | 0;
      b = rotate(b ^ c, 7);
    }
    this.#a = a;
    this.#b = b;
    this.#c = c;
    this.#d = d;
    return b >>> 0;
  }

  /** Returns a number in [0, 1) with 53 random bits. */
  fraction(): number {
    return ((this.#next() >>> 5) * 2 ** 26 + (this.#next() >>> 6)) / 2 ** 53;
  }

  fill(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length; at++) bytes[at] = this.#next();
  }

  /** Returns 32 random hex digits. */
  hex(): string {
    let digits = "";
    while (digits.length < 32) digits += (this.#next() >>> 16).toString(16).padStart(4, "0");
    return digits;
  }

  /** Returns a version 4 UUID (RFC 9562). */
  uuid(): string {
    const hex = this.hex();
    const variant = "89ab"[Number.parseInt(hex[16]!, 16) & 3];
    return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-4${hex.slice(13, 16)}-${variant}${hex.slice(17, 20)}-${hex.slice(20)}`;
  }
}

function rotate(word: number, bits: number): number {
  return (word << bits) | (word >>> (32 - bits));
}
