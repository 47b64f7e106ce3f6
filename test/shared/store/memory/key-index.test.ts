import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { KeyHash } from "../../../../shared/store/keys/key-hash.ts";
import { MAX_KEY_BYTES } from "../../../../shared/store/keys/keys.ts";
import { KeyIndex } from "../../../../shared/store/memory/key-index.ts";
import { KeyRecord } from "../../../../shared/store/memory/key-record.ts";
import { seeds } from "../../../support/seed.ts";
import { text, utf8 } from "../support.ts";

const recordOf = (key: string) => new KeyRecord(key, utf8(key));

/** Looks up a key whose bytes are in the middle of a larger buffer. */
function find(index: KeyIndex, hash: number, key: string): KeyRecord | undefined {
  const bytes = utf8(`<<${key}>>`);
  return index.find(hash, bytes, 2, bytes.length - 4);
}

/** A few hashes that map to the first, last and middle slots of the hash table, so that most keys collide or are adjacent. */
const HASHES = [0, 1, -1, -2, 0x7fff_ffff, -0x8000_0000];
const hashOf = (key: string) => HASHES[utf8(key).reduce((sum, byte) => sum + byte, 0) % HASHES.length]!;

describe("the index", () => {
  test("KeyIndex behaves like a Map, even when hashes collide", { tags: "long" }, async () => {
    const key = fc.oneof(
      fc.string({ unit: fc.constantFrom("a", "b", "\0", "ö"), minLength: 1, maxLength: 3 }),
      fc.nat(2000).map((number) => `key-${number}`),
    );
    const step = fc.record({ kind: fc.constantFrom("add", "add", "remove", "find", "prefetch"), key });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 600, size: "max" }), (steps) => {
        const index = new KeyIndex();
        const model = new Map<string, KeyRecord>();
        for (const { kind, key } of steps) {
          const hash = hashOf(key);
          const known = model.get(key);
          expect(find(index, hash, key)).toBe(known);
          if (kind === "add" && known === undefined) {
            const record = recordOf(key);
            index.add(hash, record);
            model.set(key, record);
          } else if (kind === "remove" && model.size > 0) {
            const [last, record] = [...model].at(-1)!;
            index.removeLast(hashOf(last), record);
            model.delete(last);
          } else if (kind === "prefetch") index.prefetch(Int32Array.of(hash, 5), 2);
          expect(index.size).toBe(model.size);
        }
        for (const [key, record] of model) expect(find(index, hashOf(key), key)).toBe(record);
      }),
    );
  });

  test("after growing, KeyIndex finds every key except the removed ones", () => {
    const index = new KeyIndex();
    const hash = new KeyHash();
    const hashOfRecord = ({ keys, keyOffset, keyLength }: KeyRecord) => hash.of(keys, keyOffset, keyLength);
    const records = Array.from({ length: 20_000 }, (_, number) => recordOf(`key-${number}`));
    for (const record of records) index.add(hashOfRecord(record), record);
    for (const record of records.slice(8000).reverse()) index.removeLast(hashOfRecord(record), record);
    for (const [number, record] of records.entries()) {
      expect(find(index, hashOfRecord(record), record.key)).toBe(number < 8000 ? record : undefined);
    }
    expect(index.size).toBe(8000);
  });
});

describe("a hash", () => {
  /** Returns deterministic weights for `KeyHash`. */
  function weights(seed: number): Int32Array<ArrayBuffer> {
    let state = seed;
    return new Int32Array(MAX_KEY_BYTES + 1).map(() => {
      state = (Math.imul(state, 1_664_525) + 1_013_904_223) | 0;
      return Math.imul(state ^ (state >>> 15), 0x2c1b_3c6d);
    });
  }

  test("a key's hash does not depend on its offset in the buffer", async () => {
    const hash = new KeyHash();
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: MAX_KEY_BYTES }), fc.nat(20), (key, offset) => {
        const moved = new Uint8Array(offset + key.length + 1).fill(0x61);
        moved.set(key, offset);
        expect(hash.of(moved, offset, key.length)).toBe(hash.of(key, 0, key.length));
      }),
    );
  });

  test("a key's hash changes with trailing zero bytes, and differs between stores", () => {
    const hash = new KeyHash(weights(1));
    const zeros = new Uint8Array(MAX_KEY_BYTES);
    const hashes = Array.from({ length: MAX_KEY_BYTES + 1 }, (_, length) => hash.of(zeros, 0, length));
    expect(new Set(hashes).size).toBe(hashes.length);
    const key = utf8("a-key-of-some-length");
    const drawn = Array.from({ length: 8 }, () => new KeyHash().of(key, 0, key.length));
    expect(new Set(drawn).size).toBeGreaterThan(1);
  });

  test("the key hash spreads consecutively numbered keys evenly", { tags: "long" }, () => {
    for (const seed of seeds(40)) {
      const hash = new KeyHash(weights(seed));
      const used = new Set<number>();
      let probes = 0;
      for (let number = 0; number < 8192; number++) {
        const key = utf8(`k${number}`);
        let slot = hash.of(key, 0, key.length) >>> 18;
        for (; used.has(slot); slot = (slot + 1) % 16_384) probes++;
        used.add(slot);
      }
      // In a half-full table, random hashes cost half an extra probe per key on average.
      expect(probes / 8192).toBeLessThan(0.6);
    }
  });
});

describe("the bytes of keys", () => {
  const added = (index: KeyIndex, key: string) => {
    const record = recordOf(key);
    index.add(hashOf(key), record);
    return record;
  };

  test("key bytes of any length are packed into a few shared buffers", () => {
    const index = new KeyIndex();
    const records = Array.from({ length: 200 }, (_, number) =>
      added(index, `${number}-`.repeat(1 + (number % 100)).slice(0, MAX_KEY_BYTES)),
    );
    for (const { key, keyBytes } of records) expect(text(keyBytes)).toBe(key);
    expect(new Set(records.map(({ keys }) => keys)).size).toBeLessThan(8);
  });

  test("new keys reuse the memory of removed keys", () => {
    const index = new KeyIndex();
    const kept = added(index, "kept");
    const { keys } = kept;
    for (let round = 0; round < 10; round++) {
      // Add more key bytes than fit into one shared buffer.
      const taken = Array.from({ length: 40 }, (_, number) =>
        added(index, `${number}`.padEnd(MAX_KEY_BYTES, "x")),
      );
      for (const record of taken.reverse()) index.removeLast(hashOf(record.key), record);
    }
    const last = added(index, "last");
    expect(last.keys).toBe(keys);
    expect([text(kept.keyBytes), text(last.keyBytes)]).toEqual(["kept", "last"]);
  });
});
