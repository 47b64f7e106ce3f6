import * as fc from "fast-check";
import { expect, test } from "vitest";
import { fromBase64 } from "../../../shared/util/base64.ts";

test("`fromBase64` reverses Buffer's encoding", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
      const text = Buffer.from(bytes).toString("base64");
      expect([...(fromBase64(text) ?? [-1])]).toEqual([...bytes]);
    }),
  );
});

test("`fromBase64` accepts exactly the padded texts of the standard alphabet", async () => {
  const unit = fc.constantFrom(..."AAAQQRw+/===-_  \n\n");
  await fc.assert(
    fc.property(fc.string({ unit, maxLength: 12 }), (text) => {
      const isValid = text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text);
      expect(fromBase64(text) !== null).toBe(isValid);
    }),
    { numRuns: 2000 },
  );
});

test("`fromBase64` returns bytes in a buffer of their own", () => {
  expect(fromBase64("AgME")?.buffer.byteLength).toBe(3);
});

test("1 MiB of bytes round-trips through base64", () => {
  const bytes = new Uint8Array(1_048_576).map((_, at) => at * 31);
  const text = Buffer.from(bytes).toString("base64");
  expect(Buffer.from(bytes).equals(fromBase64(text) ?? new Uint8Array())).toBe(true);
});

test.each([
  "A",
  "AA",
  "AAA",
  "A===",
  "=",
  "====",
  "AA=A",
  "AA==AA==",
  "AA A",
  "AAA\n",
  "AA-_",
  "AA\u00e4A",
  "%%%%",
])("%j is not base64", (text) => {
  expect(fromBase64(text)).toBeNull();
});

test("`fromBase64` ignores extra bits after the last byte", () => {
  expect([...(fromBase64("QR==") ?? [])]).toEqual([0x41]);
});
