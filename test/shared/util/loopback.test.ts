import { expect, test } from "vitest";
import { isLoopback } from "../../../shared/util/loopback.ts";

test("only localhost and loopback addresses count as loopback", () => {
  const own = ["localhost", "127.0.0.1", "127.8.9.10", "::1", "[::1]"];
  const others = [
    "",
    "0.0.0.0",
    "10.127.0.1",
    "127.0.0.1.example.com",
    "localhost.example.com",
    "::",
    "[::11]",
  ];
  expect([...own, ...others].filter(isLoopback)).toEqual(own);
});
