import { expect, test } from "vitest";
import { rowText } from "../../../../shared/http/kv/kv-reply.ts";
import { ListJson } from "../../../../shared/http/kv/list-json.ts";
import { jsonText } from "../../../../shared/http/reply.ts";
import type { StoredKey } from "../../../../shared/store/keys/stored-key.ts";

const text = (bytes: Uint8Array): string => new TextDecoder("utf-8", { fatal: true }).decode(bytes);
const valueOfLength = (length: number): Uint8Array =>
  new Uint8Array(length).map((_, at) => at * 167 + length);

const PLAIN: StoredKey = {
  key: "a/b",
  value: valueOfLength(5),
  flags: 0,
  createRevision: 7,
  modifyRevision: 12,
  version: 2,
};
const NAMES = [
  ...Array.from({ length: 0x101 }, (_, code) => `a${String.fromCharCode(code)}b`),
  "\u2028\u202e\ufeff",
  "😀".repeat(128),
  "\u0001".repeat(512),
];
const NUMBERS = [0, 9, 10, 99, 100, 1_000_000_000, 2 ** 31 - 1, 2 ** 31, 2 ** 32, 2 ** 44 + 1, 2 ** 53 - 1];
const ROWS: StoredKey[] = [
  ...NAMES.map((key) => ({ ...PLAIN, key })),
  ...[0, 1, 2, 3, 4, 255, 256, 257, 1023, 1024, 1025, 300_000].map((length) => ({
    ...PLAIN,
    value: valueOfLength(length),
  })),
  ...NUMBERS.map((n) => ({ ...PLAIN, flags: n, createRevision: n, modifyRevision: n, lockIndex: n })),
  { ...PLAIN, flags: 2 ** 64, exactFlags: "18446744073709551615" },
  { ...PLAIN, session: "0b9e6f0c-5d0e-4a53-8c2f-6f1f4e0a7c11", lockIndex: 1 },
  { ...PLAIN, expiresAt: 0 },
];

test("a row in a list has the same bytes as a row that is read alone", () => {
  const json = new ListJson();
  for (const row of ROWS) {
    json.row(row);
    expect(text(json.finish())).toBe(rowText(row));
  }
  for (const row of ROWS) json.row(row);
  expect(text(json.finish())).toBe(ROWS.map((row) => rowText(row)).join(""));
});

test("names are escaped like all other JSON", () => {
  const json = new ListJson();
  for (const name of NAMES) json.name(name);
  expect(text(json.finish())).toBe(NAMES.map(jsonText).join(""));
});

test("a character of several bytes stays whole when the buffer grows", () => {
  const before = "x".repeat(400_000);
  for (const name of ["é", "€€€", "😀😀😀", "a😀😀"]) {
    const json = new ListJson();
    json.ascii(before);
    json.name(name.repeat(150_000));
    expect(text(json.finish()) === before + jsonText(name.repeat(150_000))).toBe(true);
  }
});

test("lists that are written in turns do not overwrite each other's pieces, finished or not", () => {
  const [one, other] = [new ListJson(), new ListJson()];
  one.name("first");
  const first = one.finish();
  one.name("second");
  other.name("third");
  one.name("fourth");
  expect([first, other.finish(), one.finish()].map(text)).toEqual(['"first"', '"third"', '"second""fourth"']);
});
