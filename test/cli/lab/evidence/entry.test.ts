import { describe, expect, test } from "vitest";
import { isCommand, isNoOp, readEntry } from "../../../../cli/lab/evidence/entry.ts";
import { Inference } from "../../../../cli/lab/evidence/rpcs/inference.ts";
import { readRpc } from "../../../../cli/lab/evidence/rpcs/rpc.ts";
import { Traffic } from "../../../../cli/lab/evidence/rpcs/traffic.ts";
import { readLabStatus } from "../../../../cli/lab/evidence/status.ts";
import { StatusLogs } from "../../../../cli/lab/evidence/status-logs.ts";

const X = "SET x=5";
const bytes = Buffer.from(X);
const statusWith = (...log: unknown[]) => readLabStatus({ state: "Leader", log })!;
const append = (fields: object) => ({
  line: "POST /append HTTP/1.1",
  body: JSON.stringify({ term: 3, ...fields }),
});

/** The log that the lab infers for B, once B has accepted an AppendEntries with these fields. */
function inferredFrom(fields: object) {
  const inference = new Inference();
  inference.expect(X);
  new Traffic(() => 0, inference).record(
    "A",
    "B",
    append(fields),
  )({
    line: "HTTP/1.1 200 OK",
    body: '{"success":true}',
  });
  return inference.logOf("B");
}

describe.for<[unknown]>([
  [{ term: 3, data: { text: X } }],
  [{ term: 3, id: "7f-1", type: "write", at: "2026-01-05T10:00:00Z", body: [{ lines: [X] }] }],
  [{ term: 3, command: "client", payload: X }],
  [{ term: 3, key: "request-1", value: { text: X } }],
  [{ term: 3, result: `applied ${X} here`, what: X }],
  [{ term: 3, noop: false, data: JSON.stringify({ text: X }) }],
  [{ meta: { term: 3 }, op: { type: "SET", value: "5", key: "x" } }],
  [{ term: 3, cmd: "SET", key: "x", value: 5 }],
  [{ term: 3, cmd: "set", args: ["x", 5] }],
  [{ term: 3, seen: 1234, change: { amount: 5, name: "x" } }],
  [{ term: 3, state: { x: 5 } }],
  [[3, { text: X }, "7f-1"]],
  [[3, "SET", "x", 5]],
  [[0, { term: 3, cmd: X }]],
])("the entry %j", ([entry]) => {
  test("is read as its command in /status", () => {
    expect(new StatusLogs().read(statusWith(entry), [X]).log).toEqual([{ term: 3, cmd: X }]);
  });

  test("is read as its command in an RPC, and as no other", () => {
    expect(inferredFrom({ entries: [entry] })).toEqual([{ term: 3, cmd: X }]);
    expect(["SET x=3", "SET y=5"].filter((other) => isCommand(readEntry(entry), other))).toEqual([]);
  });
});

test.for<[unknown]>([
  [{ term: 3, cmd: bytes.toString("base64") }],
  [{ term: 3, noop: false, data: { hex: bytes.toString("hex") } }],
  [{ term: 3, data: [...bytes] }],
  [{ term: 3, data: bytes.toJSON() }],
  [{ term: 3, key: "x", value: "NQ==" }],
  [{ term: 3, code: 120_005 }],
  [[3, [...bytes]]],
])("of a log with the encoded entry %j, the lab uses only the length", ([entry]) => {
  const logs = new StatusLogs();
  expect(logs.read(statusWith(entry), [X])).toMatchObject({ log: null, logLength: 1 });
  expect(logs.read(statusWith(), [X])).toMatchObject({ log: null, logLength: 0 });
  expect(inferredFrom({ entries: [entry] })).toBeNull();
  expect(inferredFrom({ batch: [{ term: 3, entry }] })).toBeNull();
});

test("a program's own entries do not make its log unreadable, so a missing write is still seen", () => {
  const logs = new StatusLogs();
  logs.read(statusWith("INIT"), []);
  expect(logs.read(statusWith("INIT", { term: 2, type: "noop" }), [X]).log).toHaveLength(2);
  expect(logs.read(statusWith("INIT", X, "ELECTED"), [X]).log).toHaveLength(3);
  expect(logs.read(statusWith("INIT", "ELECTED"), [X]).log).toHaveLength(2);
});

test.for<[unknown]>([
  [null],
  [[3, null]],
  [{ term: 3, index: 1, cmd: "", receivedAt: 17, leaderId: "A" }],
  [{ term: 3, data: { type: "NO_OP" } }],
])("the entry %j is a no-op", ([entry]) => {
  expect(isNoOp(readEntry(entry))).toBe(true);
});

test("the lab takes no term from a tuple in which it may be the index", () => {
  expect(readEntry([3, 1, X])).toEqual({ term: null, cmd: X });
});

test("an RPC's entries are found under any name, and its other lists are not taken for them", () => {
  expect(inferredFrom({ items: [{ op: X }] })).toEqual([{ term: 3, cmd: X }]);
  expect(readRpc(append({ peers: ["B", "C"], items: [] })).entries).toEqual([]);
  expect(readRpc(append({ entries: [], applied: [X] })).entries).toEqual([]);
});
