import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { readToken } from "../../../cli/support/secrets.ts";
import { parseSecrets, parseTokens } from "../../../shared/http/access/credentials.ts";

const directory = mkdtempSync(join(tmpdir(), "raft-lite-secrets-"));
afterAll(() => rmSync(directory, { recursive: true }));

const read = (bytes: Uint8Array) => {
  const file = join(directory, "secret");
  writeFileSync(file, bytes);
  return readToken(file);
};

test.each([
  ["a line", Buffer.from("swordfish\n")],
  ["a line as cmd.exe's echo writes it", Buffer.from("swordfish \r\n")],
  ["UTF-8 as Notepad saves it", Buffer.from("\ufeffswordfish\r\n")],
  ["UTF-16 as PowerShell writes it", Buffer.from("\ufeffswordfish\r\n", "utf16le")],
])("a secret in %s is read", (_name, bytes) => {
  expect(read(bytes)).toBe("swordfish");
});

test.each([
  ["two lines", Buffer.from("sword\nfish\n")],
  ["no text", Buffer.from([0x73, 0xff, 0x00])],
  ["UTF-16 without a mark", Buffer.from("swordfish", "utf16le")],
])("%s: refused, and not shown", (_name, bytes) => {
  expect(() => read(bytes)).toThrow(/^--token-file \S+ must be one line of at most 4096 visible ASCII/);
});

test("spaces around a node's secrets and tokens are no part of them", () => {
  const next = "n".repeat(25);
  expect(parseSecrets("secret", `swordfish \r\n${next} \r\n`)).toEqual(["swordfish", next]);
  expect(parseTokens("token", ` ${next}\t`)).toMatchObject([{ secret: next, hasAll: true }]);
});

test.each(["shop  ", " all", "  write:shop/", "%SECRET% \r\n"])(
  "%j, a line whose variables were not set, is no token",
  (text) => {
    expect(() => parseTokens("token", text)).toThrow("one line of visible ASCII");
  },
);
