import { expect, test } from "vitest";
import { readExpireIn } from "../../../cli/kv/expiry.ts";

test.each([
  ["1s", 1000],
  ["1500ms", 1500],
  ["1h30m", 5_400_000],
  ["7d", 604_800_000],
  ["1d12h", 129_600_000],
  ["87600h", 315_360_000_000],
])("--expire-in takes %s", (text, ms) => {
  expect(readExpireIn("--expire-in", text)).toBe(ms);
});

test.each([
  ["300", "has no unit"],
  ["", "is not a valid duration"],
  ["-5m", "is not a valid duration"],
  ["5 minutes", "is not a valid duration"],
  ["1w", "is not a valid duration"],
  ["1d12", "is not a valid duration"],
  ["3651d", "longer than 10 years"],
  ["0s", "shorter than 1s"],
  ["999ms", "shorter than 1s"],
  ["87601h", "longer than 10 years"],
])("--ttl %j is refused with its cause", (text, cause) => {
  expect(() => readExpireIn("--ttl", text)).toThrow(new RegExp(`^--ttl: "${text}" .*${cause}`));
});
