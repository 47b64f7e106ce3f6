import { expect, test } from "vitest";
import { TEXT_SCHEMA } from "../../../../shared/storage/entry.ts";
import { withExpiryTimes } from "../../../../shared/store/commands/durations.ts";
import type { Operation } from "../../../../shared/store/commands/operations.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../../shared/store/commands/operations.ts";
import { del, put } from "../support.ts";
import { expiring, START } from "./support.ts";

const encode = (...operations: Operation[]) => encodeOperations({ atomic: true, operations });
const YEAR_2020 = Date.UTC(2020, 0);

test("only the durations of a batch change, and the given bytes stay as they are", () => {
  const batch = (first: Parameters<typeof expiring>[1], second: typeof first) =>
    encode(
      put("plain", "1"),
      expiring("\ufeffé", first, { cas: 7 }),
      del("gone"),
      expiring("moment", { atMs: START + 1 }),
      { ...expiring("wide", second), flags: 0, exactFlags: "18446744073709551615" },
    );
  const given = batch({ inMs: 1000 }, { inMs: 5000 });
  expect(withExpiryTimes(OPERATIONS_SCHEMA, given, START)).toEqual(
    batch({ atMs: START + 1000 }, { atMs: START + 5000 }),
  );
  expect(given).toEqual(batch({ inMs: 1000 }, { inMs: 5000 }));
});

test("a duration stays if its moment would be before 2020", () => {
  const given = encode(expiring("a", { inMs: 4999 }), expiring("b", { inMs: 5000 }));
  expect(withExpiryTimes(OPERATIONS_SCHEMA, given, YEAR_2020 - 5000)).toEqual(
    encode(expiring("a", { inMs: 4999 }), expiring("b", { atMs: YEAR_2020 })),
  );
});

test.each([
  ["a plain put", OPERATIONS_SCHEMA, encode(put("a", "1"))],
  ["a put with a moment", OPERATIONS_SCHEMA, encode(expiring("a", { atMs: START }))],
  ["a malformed batch", OPERATIONS_SCHEMA, encode(expiring("a", { inMs: 1000 })).slice(0, -1)],
  ["another schema's command", TEXT_SCHEMA, encode(expiring("a", { inMs: 1000 }))],
])("%s is not rewritten", (_, schema, bytes) => {
  expect(withExpiryTimes(schema, bytes, START)).toBe(bytes);
});
