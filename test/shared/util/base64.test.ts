import * as fc from "fast-check";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";

type Base64 = typeof import("../../../shared/util/base64.ts");

/** Hides the methods of Uint8Array, which the module looks up when it is loaded. */
function withoutNativeCodec(): void {
  const bytes = class extends Uint8Array {};
  Object.assign(bytes, { fromBase64: undefined });
  Object.assign(bytes.prototype, { toBase64: undefined });
  vi.stubGlobal("Uint8Array", bytes);
}

const RUNTIMES: readonly (readonly [name: string, prepare: () => void])[] = [
  ["methods of Uint8Array", () => undefined],
  ["Buffer and atob, as on Node 24", withoutNativeCodec],
  [
    "only btoa and atob, as in older browsers",
    () => {
      withoutNativeCodec();
      vi.stubGlobal("Buffer", undefined);
    },
  ],
];

const { Buffer } = globalThis;

describe.each(RUNTIMES)("base64 with %s", (_name, prepare) => {
  let base64: Base64;
  beforeEach(async () => {
    vi.resetModules();
    prepare();
    base64 = await import("../../../shared/util/base64.ts");
  });
  afterEach(() => vi.unstubAllGlobals());

  test("`toBase64` matches Buffer's encoding, and fromBase64 reverses it", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
        const text = base64.toBase64(new Uint8Array(bytes));
        expect(text).toBe(Buffer.from(bytes).toString("base64"));
        expect([...(base64.fromBase64(text) ?? [-1])]).toEqual([...bytes]);
      }),
    );
  });

  test("`fromBase64` accepts exactly the padded texts of the standard alphabet", async () => {
    const unit = fc.constantFrom(..."AAAQQRw+/===-_  \n\n");
    await fc.assert(
      fc.property(fc.string({ unit, maxLength: 12 }), (text) => {
        const isValid = text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text);
        expect(base64.fromBase64(text) !== null).toBe(isValid);
      }),
      { numRuns: 2000 },
    );
  });

  test("`toBase64` encodes only the bytes of a view, not its whole buffer", () => {
    expect(base64.toBase64(new Uint8Array([1, 2, 3, 4, 5]).subarray(1, 4))).toBe("AgME");
  });

  test("`fromBase64` returns bytes in a buffer of their own", () => {
    expect(base64.fromBase64("AgME")?.buffer.byteLength).toBe(3);
  });

  test("1 MiB of bytes round-trips through base64", () => {
    const bytes = new Uint8Array(1_048_576).map((_, at) => at * 31);
    const text = base64.toBase64(bytes);
    expect(text === Buffer.from(bytes).toString("base64")).toBe(true);
    expect(Buffer.from(bytes).equals(base64.fromBase64(text) ?? new Uint8Array())).toBe(true);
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
    expect(base64.fromBase64(text)).toBeNull();
  });

  test("`fromBase64` ignores extra bits after the last byte", () => {
    expect([...(base64.fromBase64("QR==") ?? [])]).toEqual([0x41]);
  });
});
