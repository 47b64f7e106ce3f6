import { expect, test } from "vitest";
import { readHostNames, readOrigins } from "../../../shared/config/page-settings.ts";
import { isUsageError } from "../../../shared/config/usage-error.ts";

test.each([
  ["https://Tools.Example", "https://tools.example"],
  ["https://tools.example:443/", "https://tools.example"],
  ["http://localhost:3000", "http://localhost:3000"],
  ["http://[::1]:80", "http://[::1]"],
  ["https://b\u00fccher.example", "https://xn--bcher-kva.example"],
  ["chrome-extension://abcdefgh", "chrome-extension://abcdefgh"],
])("the origin %s is normalised to %s, as browsers send it", (typed, expected) => {
  expect(readOrigins("--allow-origin", [typed])).toEqual([expected]);
});

test.each([
  ["*", /any site/],
  ["null", /any site/],
  ["tools.example", /specify the scheme, host and port/],
  ["localhost:3000", /specify the scheme/],
  ["https://tools.example/page", /specify the scheme/],
  ["https://tools.example:99999", /specify the scheme/],
  ["https://*.example", /specify the scheme/],
  ["https://user@tools.example", /specify the scheme/],
  [" , ", /is empty/],
])("the invalid origin %j is rejected with a one-line error", (typed, expected) => {
  const read = () => readOrigins("--allow-origin", [typed]);
  expect(read).toThrow(expected);
  expect(read).toThrow(/^--allow-origin[^\n]*$/);
  expect(read).toThrow(expect.toSatisfy(isUsageError));
});

test("host names are normalised as browsers send them, and invalid names are rejected", () => {
  expect(readHostNames("--host-name", ["Raft.Example raft.lan,raft.lan"])).toEqual([
    "raft.example",
    "raft.lan",
  ]);
  for (const typed of ["raft.example:8000", "http://raft.example", "a/b", "*", "*.example", ""]) {
    expect(() => readHostNames("--host-name", [typed])).toThrow(/^--host-name/);
  }
});
