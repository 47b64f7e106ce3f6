import * as fc from "fast-check";
import { toBase64 } from "../bytes.ts";
import type { FuzzBody } from "../request.ts";
import { anything, key, prefix, value } from "./texts.ts";

const cas = fc.constantFrom<unknown>(0, 1, "{{modify:a}}", "{{modify:ab}}", "{{modify:b}}", "{{index}}");
const bytes = fc.uint8Array({ maxLength: 20 }).map((own) => toBase64(own));

const put = fc
  .record(
    { put: key, value, flags: fc.constantFrom(0, 7, Number.MAX_SAFE_INTEGER), cas },
    { requiredKeys: ["put", "value"] },
  )
  .map(({ cas: expected, ...rest }) => (expected === undefined ? rest : { ...rest, cas: expected }));

/** No key may fall due during a run, because the checks expect that only a request changes the store. */
const expiry = fc.constantFrom<object>(
  { expireIn: "24h" },
  { expireIn: "87600h", expiresAt: null },
  { expiresAt: 4_102_444_800_000 },
  { expiresAt: 8.64e15 },
);
const badExpiry = fc.constantFrom<object>(
  {},
  { expireIn: "24h", expiresAt: 4_102_444_800_000 },
  ...[300, "300", "999ms", "87601h", "", true, ["5m"]].map((expireIn) => ({ expireIn })),
  ...[0, 4_102_444_800, 4_102_444_800_000.5, 9e15, "4102444800000", {}].map((expiresAt) => ({ expiresAt })),
);

function putExpiring(fields: fc.Arbitrary<object>): fc.Arbitrary<unknown> {
  return fc
    .tuple(put, fields)
    .map(([{ put: name, ...rest }, own]) => ({ putExpiring: name, ...rest, ...own }));
}

const good: fc.Arbitrary<unknown> = fc.oneof(
  { weight: 5, arbitrary: put },
  { weight: 2, arbitrary: putExpiring(expiry) },
  { weight: 2, arbitrary: fc.record({ put: key, base64: bytes }) },
  {
    weight: 3,
    arbitrary: fc.record({ delete: key, cas, recurse: fc.constant(false) }, { requiredKeys: ["delete"] }),
  },
  { weight: 1, arbitrary: fc.record({ delete: prefix, recurse: fc.constant(true) }) },
);

/** An invalid operation: it has an extra, missing or mistyped field, or is not an operation at all. */
const bad: fc.Arbitrary<unknown> = fc.oneof(
  fc
    .tuple(
      good,
      fc.constantFrom(
        "put",
        "putExpiring",
        "delete",
        "value",
        "base64",
        "cas",
        "flags",
        "recurse",
        "CAS",
        "Index",
        "atomic",
      ),
      anything,
    )
    .map(([operation, name, odd]) => ({ ...(operation as object), [name]: odd })),
  fc
    .tuple(good, fc.constantFrom("put", "delete", "value", "base64"))
    .map(([operation, name]) =>
      Object.fromEntries(Object.entries(operation as object).filter(([own]) => own !== name)),
    ),
  putExpiring(badExpiry),
  fc.constantFrom<unknown>(
    { put: "a", value: "1", expireIn: "24h" },
    { delete: "a", expireIn: "24h" },
    { put: "a", value: "\ud800" },
    { put: "\udc00", value: "" },
    { put: "a", base64: "=" },
    { put: "a", base64: "QQ" },
    { put: "a", base64: "Q Q=" },
    { put: "a", base64: "Zm9v\t" },
    { put: "a", value: "1", base64: "MQ==" },
    { delete: "a", cas: 1, recurse: true },
    { delete: "", recurse: false },
    { put: "", value: "1" },
    { get: "a" },
    null,
  ),
  anything,
);

const goodOperations = fc.array(good, { minLength: 1, maxLength: 6 });

const operations: fc.Arbitrary<unknown> = fc.oneof(
  { weight: 10, arbitrary: goodOperations },
  {
    weight: 15,
    arbitrary: fc
      .tuple(fc.array(good, { maxLength: 4 }), bad, fc.array(good, { maxLength: 2 }))
      .map(([before, odd, after]) => [...before, odd, ...after]),
  },
  { weight: 1, arbitrary: anything },
);

const many = fc.constantFrom(4096, 4097).map((count) => ({
  ops: Array.from({ length: count }, (_, at) => ({ put: `many/${at % 3}`, value: "" })),
}));

export const batchBody: fc.Arbitrary<FuzzBody> = fc.oneof(
  {
    weight: 40,
    arbitrary: fc
      .record({ atomic: fc.boolean(), ops: operations }, { requiredKeys: ["ops"] })
      .map((json) => ({ json })),
  },
  // Only a valid atomic batch can get 409, the rarest status.
  { weight: 8, arbitrary: goodOperations.map((ops) => ({ json: { atomic: true, ops } })) },
  {
    weight: 15,
    arbitrary: fc.tuple(operations, anything).map(([ops, atomic]) => ({ json: { ops, atomic } })),
  },
  {
    weight: 3,
    arbitrary: fc
      .tuple(operations, fc.constantFrom("Atomic", "ATOMIC", "cas", "expireIn"), fc.boolean())
      .map(([ops, name, value]) => ({ json: { ops, [name]: value } })),
  },
  // An unknown field refuses the whole batch, so it must be rare, or few batches would reach their operations.
  {
    weight: 3,
    arbitrary: fc.tuple(operations, anything).map(([ops, other]) => ({ json: { ops, other } })),
  },
  { weight: 1, arbitrary: many.map((json) => ({ json })) },
);
