import { expect, test } from "vitest";
import { completedLine, failedLine } from "../../../cli/node/audit-lines.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import { TEXT_SCHEMA } from "../../../shared/storage/entry.ts";

const SOURCE = { node: "A", token: "", from: "::1" };
const PUT = { schema: TEXT_SCHEMA, bytes: new TextEncoder().encode("SET x=swordfish") };

test.each([
  ["timeout", 503, { outcome: "unknown" }, "unknown"],
  ["no-leader", 503, { outcome: "none" }, "none"],
  ["overloaded", 429, {}, "none"],
  ["result-lost", 500, { applied: true }, "none"],
] as const)(
  "a write that fails with %s is logged with its outcome, and without the message",
  (code, status, details, outcome) => {
    const line = failedLine(SOURCE, PUT, new RaftLiteError(code, "swordfish", { status, details }));
    expect(JSON.parse(line)).toEqual({
      ...SOURCE,
      time: expect.any(String),
      outcome,
      code,
      ...(code === "result-lost" && { replayed: true }),
      ops: [{ op: "put", key: "x" }],
    });
  },
);

test("a command that the store refuses is logged with its index and code", () => {
  const result = { refused: "too-many-locks", message: "swordfish", status: 409 };
  const line = completedLine(SOURCE, PUT, { index: 7, result });
  expect(JSON.parse(line)).toMatchObject({ outcome: "none", index: 7, code: "too-many-locks" });
  expect(line).not.toContain("swordfish");
});

test.each([
  [true, {}],
  [false, { ok: false }],
])("the replay of a write whose result was %s shows only a failed precondition", (result, shown) => {
  const { outcome, replayed, ops } = JSON.parse(completedLine(SOURCE, PUT, { index: 7, result }, true));
  expect([outcome, replayed, ops]).toEqual(["none", true, [{ op: "put", key: "x", ...shown }]]);
});

test("a command of an unknown schema is not decoded as a batch", () => {
  const line = completedLine(SOURCE, { ...PUT, schema: 77 }, { index: 7, result: null });
  expect(JSON.parse(line)).toMatchObject({ outcome: "applied", index: 7, ops: [] });
});
