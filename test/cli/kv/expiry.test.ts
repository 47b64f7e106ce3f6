import { expect, test } from "vitest";
import { putKey } from "../../../cli/kv/actions.ts";
import { readExpireIn } from "../../../cli/kv/expiry.ts";
import { importKeys } from "../../../cli/kv/import.ts";
import { createCaller } from "../../../shared/client/caller.ts";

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

test.each([
  ["older-members", 409],
  ["bad-field", 400],
])(
  "`kv put` and `kv import` say what to do if the cluster refuses an expiry with %s",
  async (code, status) => {
    const caller = createCaller({
      nodes: ["http://node.test"],
      fetch: async ({ url }) =>
        url.includes("/v1/txn")
          ? Response.json({ Results: [] })
          : Response.json({ code, detail: "refused", outcome: "none" }, { status }),
    });
    const put = { key: "a", value: new Uint8Array(), flags: 0n };
    const advice = /require release 0\.6 .*upgrade or start them/;
    await expect(putKey(caller, put, 5000)).rejects.toThrow(advice);
    const imported = importKeys(caller, [{ ...put, expiresAt: Date.now() + 3_600_000 }], () => undefined);
    await expect(imported).rejects.toThrow(new RegExp(`^0 of 1 keys were imported.*${advice.source}`));
    await expect(putKey(caller, put, undefined)).rejects.not.toThrow(advice);
  },
);
