import type { Random } from "../../../../sim/random.ts";

/** Lengths, varints and floats at their limits, and bytes that are odd as UTF-8. */
const BINARY =
  "00 01 7f 80 ff 8000 8108 00000000 ffffffff ffffff03 03ffffff ffffff7f ffffffffffffff0f 8080808080808010 000000000000f07f 0000000000004043 efbbbf eda080 c0af c2a0 e280a8"
    .split(" ")
    .map((hex) => Buffer.from(hex, "hex"));
const PUNCTUATION = ["\r\n", ...'\r\n\t "#%*,./:=?\\'];
const JSON_VALUES =
  'null true 0 1 2 11 -1 0.5 4294967296 9007199254740991 1e999 "" "A" "B" "__proto__" [] [[]] {}'.split(" ");
const JSON_VALUE = /(?<=[:,[])(?:\d+|"[^"]*"|null|true|false|\[[^[\]]*\]|\{[^{}]*\})(?=[,\]}])/g;

export function noise(random: Random, length: number): Buffer {
  const bytes = Buffer.allocUnsafe(length);
  for (let at = 0; at < length; at++) bytes[at] = random.uint32();
  return bytes;
}

/** Returns `valid` with a few random changes, or occasionally random bytes. `words` are tokens of the format to insert. */
export function mutate(random: Random, valid: Uint8Array, words: readonly string[] = PUNCTUATION): Buffer {
  if (random.chance(0.03)) return noise(random, random.int(0, 80));
  let bytes: Buffer = Buffer.from(valid);
  do bytes = changeOnce(random, bytes, words);
  while (random.chance(0.35));
  return bytes;
}

function changeOnce(random: Random, bytes: Buffer, words: readonly string[]): Buffer {
  const at = random.int(0, bytes.length);
  const splice = (removed: number, ...added: Uint8Array[]) =>
    Buffer.concat([bytes.subarray(0, at), ...added, bytes.subarray(at + removed)]);
  const put = (part: Uint8Array) => splice(random.chance(0.6) ? part.length : 0, part);
  return random.pick([
    () => splice(1, Uint8Array.of((bytes[at] ?? 0) ^ (1 << random.int(0, 7)))),
    () => splice(1, Uint8Array.of((bytes[at] ?? 0) + random.pick([-1, 1]))),
    () => splice(random.pick([1, random.int(2, 16), bytes.length])),
    () => put(noise(random, random.int(1, 4))),
    () => put(random.pick(BINARY)),
    () => put(Buffer.from(random.pick(PUNCTUATION))),
    () => put(Buffer.from(random.pick(words))),
    () => put(bytes.subarray(random.int(0, bytes.length)).subarray(0, random.int(1, 60))),
  ])();
}

/** Replaces one value. Most changes of bytes would not get past `JSON.parse`. */
export function mutateJson(random: Random, json: string): string {
  const { 0: old, index } = random.pick([...json.matchAll(JSON_VALUE)]);
  return json.slice(0, index) + random.pick(JSON_VALUES) + json.slice(index + old.length);
}

/** Drops, repeats or moves one item. */
export function disorder<Item>(random: Random, items: readonly Item[]): Item[] {
  const at = random.int(0, items.length - 1);
  const others = items.toSpliced(at, 1);
  if (random.chance(0.3)) return others;
  return random.pick([items, others]).toSpliced(random.int(0, items.length), 0, items[at]!);
}

/** Splits the bytes into random chunks, as a socket or a file might deliver them. */
export function chunks(random: Random, bytes: Uint8Array): Buffer[] {
  const parts: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += parts.at(-1)!.length)
    parts.push(Buffer.from(bytes.subarray(at, at + random.int(0, random.pick([8, bytes.length])))));
  return parts;
}
