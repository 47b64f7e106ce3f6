import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { RaftLiteError } from "../../../../shared/errors.ts";
import type {
  ExchangeRequest,
  Introduction,
  RequestHead,
  ResponseHead,
} from "../../../../shared/peers/wire/exchange.ts";
import { decodeRequest, decodeResponse, encodeExchange } from "../../../../shared/peers/wire/wire.ts";
import { parseObject } from "../../../../shared/replica/codec/fields.ts";
import { anyExchange } from "../../../support/virtual/arbitrary-messages.ts";
import { withoutChecksum } from "../../../support/virtual/by-hand.ts";

type Json = Record<string, unknown>;

const head: Json = { version: 1, clusterId: "c", id: "A", storeId: "s", to: "http://n", messages: [] };
const decode = (messages: readonly unknown[], rest: Json = {}) =>
  decodeRequest(JSON.stringify({ ...head, messages, ...rest }), "N");

/** Asserts that `attempt` throws the decoder's error, and returns the error's message. */
function refusal(attempt: () => unknown): string {
  try {
    attempt();
  } catch (error) {
    expect(error).toMatchObject({ name: "RaftLiteError", code: "bad-message", status: 400 });
    return (error as RaftLiteError).message;
  }
  throw new Error("not refused");
}

test("any RPC body round-trips in the JSON encoding", { tags: "long" }, async () => {
  await fc.assert(
    fc.property(anyExchange, (exchange) => {
      const text = encodeExchange(exchange);
      expect(decodeRequest(text, "N")).toEqual(exchange);
      const { to: _to, toStoreId: _toStoreId, ...response } = exchange;
      expect(decodeResponse(encodeExchange(response), "N")).toEqual(response);
    }),
    { numRuns: 300 },
  );
});

test("the JSON decoder ignores unknown fields at any depth", async () => {
  const withMore = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(withMore);
    if (typeof value !== "object" || value === null) return value;
    const known = Object.entries(value).map(([name, one]) => [
      name,
      name === "origin" && Array.isArray(one) ? [...one, "more"] : withMore(one),
    ]);
    return { ...Object.fromEntries(known), more: { of: "it" } };
  };
  await fc.assert(
    fc.property(anyExchange, (exchange) => {
      const text = JSON.stringify(withMore(JSON.parse(withoutChecksum(encodeExchange(exchange)))));
      const { more: _more, ...decoded } = decodeRequest(text, "N") as ExchangeRequest & { more?: unknown };
      expect(decoded).toEqual(exchange);
    }),
    { numRuns: 100 },
  );
});

test.each(["InstallSnapshot", "constructor", "toString", "__proto__", ""])(
  "the JSON decoder skips messages of the unknown type %j, and keeps the others",
  (type) => {
    const known = { type: "TimeoutNow", term: 3 };
    const { messages } = decode([{ type, term: "no matter" }, known, { type }]);
    expect(messages).toEqual([{ ...known, from: "A", to: "N" }]);
  },
);

test("a text command appears as readable text in the JSON encoding", () => {
  const bytes = new TextEncoder().encode('SET x="größer"');
  const commands = [{ sequence: 1, floor: 1, schema: 1, bytes }];
  const messages = [{ type: "Forward", from: "A", to: "N", boot: 1, call: 1, commands } as const];
  const text = encodeExchange({ version: 1, clusterId: null, id: "A", storeId: "s", messages });
  expect(JSON.parse(text)).toMatchObject({ messages: [{ commands: [{ cmd: 'SET x="größer"' }] }] });
});

// ---- decoding errors name the invalid field ----

const vote: Json = { type: "RequestVote", term: 2, candidateId: "A", lastLogIndex: 3, lastLogTerm: 1 };
const append: Json = {
  type: "AppendEntries",
  term: 2,
  leaderId: "A",
  prevLogIndex: 3,
  prevLogTerm: 1,
  leaderCommit: 1,
};
const command: Json = { term: 2, kind: "command", time: 1, cmd: "SET x=1" };
const bytes: Json = { term: 2, kind: "command", time: 1, schema: 7, data: "AAEC" };
const slot: Json = { id: "A", storeId: "s", address: "http://a" };
const configuration: Json = { clusterId: "c", slots: [slot] };
const bootstrap: Json = { term: 2, kind: "configuration", time: 1, configuration };
const forwarded: Json = { sequence: 1, floor: 1, cmd: "SET x=1" };
const inAppend = (entry: Json): Json => ({ ...append, entries: [entry] });
const inBootstrap = (one: Json): Json => inAppend({ ...bootstrap, configuration: one });
const itself = (message: Json): Json => message;

/** Each row: name, a valid value, a function that wraps it in a message, required fields, optional fields. */
const shapes: readonly [string, Json, (shape: Json) => Json, readonly string[], readonly string[]][] = [
  [
    "RequestVote",
    vote,
    itself,
    ["term", "candidateId", "lastLogIndex", "lastLogTerm"],
    ["preVote", "leadershipTransfer"],
  ],
  [
    "RequestVoteResponse",
    { type: "RequestVoteResponse", term: 2, voteGranted: true },
    itself,
    ["term", "voteGranted"],
    ["preVote", "requestTerm"],
  ],
  [
    "AppendEntries",
    append,
    itself,
    ["term", "leaderId", "prevLogIndex", "prevLogTerm", "leaderCommit"],
    ["entries", "heartbeatMs", "round", "logClusterId"],
  ],
  [
    "AppendEntriesResponse",
    {
      type: "AppendEntriesResponse",
      term: 2,
      success: true,
      matchIndex: 1,
      conflictIndex: 0,
      conflictTerm: 0,
      prevLogIndex: 1,
      round: 1,
    },
    itself,
    ["term", "success", "matchIndex", "conflictIndex", "conflictTerm", "prevLogIndex", "round"],
    [],
  ],
  ["TimeoutNow", { type: "TimeoutNow", term: 2 }, itself, ["term"], []],
  ["ReadIndex", { type: "ReadIndex", term: 2, readId: 1 }, itself, ["term", "readId"], []],
  [
    "ReadIndexResponse",
    { type: "ReadIndexResponse", term: 2, readId: 1, readIndex: 1 },
    itself,
    ["term", "readId", "readIndex"],
    [],
  ],
  [
    "Forward",
    { type: "Forward", boot: 1, call: 1, toRun: "r", commands: [] },
    itself,
    ["boot", "call", "commands"],
    ["toRun"],
  ],
  [
    "ForwardResponse",
    { type: "ForwardResponse", boot: 1, call: 1, run: "r", results: [] },
    itself,
    ["boot", "call", "results"],
    ["run"],
  ],
  ["a text command", command, inAppend, ["term", "kind", "time", "cmd"], ["origin", "data"]],
  ["a command in bytes", bytes, inAppend, ["term", "kind", "time", "schema"], []],
  ["a no-op", { term: 2, kind: "noop", time: 1 }, inAppend, ["term", "kind", "time"], []],
  ["a configuration entry", bootstrap, inAppend, ["term", "kind", "time", "configuration"], []],
  ["a configuration", configuration, inBootstrap, ["clusterId", "slots"], []],
  [
    "a voter slot",
    slot,
    (one) => inBootstrap({ ...configuration, slots: [slot, { ...one, ...(one.id === "A" && { id: "B" }) }] }),
    ["id", "storeId", "address"],
    [],
  ],
  [
    "a forwarded command",
    forwarded,
    (one) => ({ type: "Forward", boot: 1, call: 1, commands: [one] }),
    ["sequence", "floor", "cmd"],
    ["data"],
  ],
  [
    "a forwarded command's result",
    { sequence: 1, outcome: "appended", index: 1, term: 1 },
    (one) => ({ type: "ForwardResponse", boot: 1, call: 1, results: [one] }),
    ["sequence", "outcome", "index", "term"],
    [],
  ],
];

describe.each(shapes)("%s", (_name, good, carry, required, optional) => {
  test("a valid message is decoded", () => {
    expect(decode([carry(good)]).messages).toHaveLength(1);
  });

  test.each(required)("a message without %s is rejected with an error that names the field", (field) => {
    const { [field]: _gone, ...rest } = good;
    expect(refusal(() => decode([carry(rest)]))).toMatch(new RegExp(`"${field}" of .* is missing`));
  });

  test.each([...required, ...optional])(
    "a message with an invalid %s is rejected with an error that names the field",
    (field) => {
      // No field accepts more than two of these values.
      const wrong = [-1, 1.5, 2 ** 53, "x", true, {}, null].filter((value) => {
        try {
          decode([carry({ ...good, [field]: value })]);
          return false;
        } catch {
          return true;
        }
      });
      expect(wrong.length).toBeGreaterThanOrEqual(5);
      for (const value of wrong) {
        expect(refusal(() => decode([carry({ ...good, [field]: value })]))).toContain(field);
      }
    },
  );
});

test("the decoder drops a forwarded command's result whose outcome value it does not recognise, and keeps the rest", () => {
  const results = [
    { sequence: 1, outcome: "postponed", reason: "not-leader" },
    { sequence: 2, outcome: "refused", reason: "overloaded" },
    { sequence: 3, outcome: "applied" },
  ];
  const [message] = decode([{ type: "ForwardResponse", boot: 1, call: 1, results }]).messages;
  expect(message).toMatchObject({ results: [results[1], results[2]] });
});

describe("messages that break the log's rules", () => {
  test.each<[string, RegExp, Json]>([
    [
      "decreasing entry terms",
      /entry terms must be at least 1, and must not decrease/,
      { entries: [command, { ...command, term: 1 }] },
    ],
    [
      "an entry term below `prevLogTerm`",
      /entry terms must be at least 1, and must not decrease/,
      { prevLogTerm: 2, entries: [{ ...command, term: 1 }] },
    ],
    [
      "a term of 0",
      /entry terms must be at least 1, and must not decrease/,
      { prevLogIndex: 0, prevLogTerm: 0, entries: [{ ...command, term: 0 }] },
    ],
    ["a term above the message's", /exceeds the message's term/, { entries: [{ ...command, term: 3 }] }],
    ["a non-zero `prevLogTerm` at index 0", /only index 0/, { prevLogIndex: 0, prevLogTerm: 1 }],
    ["`prevLogTerm` 0 after index 0", /only index 0/, { prevLogIndex: 3, prevLogTerm: 0 }],
    ["a heartbeat interval above a minute", /"heartbeatMs" exceeds 60000/, { heartbeatMs: 60_001 }],
    ["a term too large to be reached", /"term" exceeds/, { term: 2 ** 48 + 1 }],
    [
      "a `leaderId` other than the sender",
      /"leaderId" names Z, but the message comes from A/,
      { leaderId: "Z" },
    ],
    [
      "a member named twice",
      /must list each member only once/,
      { entries: [{ ...bootstrap, configuration: { clusterId: "c", slots: [slot, slot] } }] },
    ],
    [
      "a configuration without members",
      /must list each member only once/,
      { entries: [{ ...bootstrap, configuration: { clusterId: "c", slots: [] } }] },
    ],
    [
      "an `origin` with a missing field",
      /"floor" of origin of entry 0 is missing/,
      { entries: [{ ...command, origin: ["A", 1, 1] }] },
    ],
    ["invalid base64 data", /"data" of entry 0 must be base64/, { entries: [{ ...bytes, data: "?" }] }],
    [
      "a kind of entry that is not known",
      /"kind" of entry 0/,
      { entries: [{ ...command, kind: "snapshot" }] },
    ],
  ])("an invalid AppendEntries is rejected: %s", (_what, message, rest) => {
    expect(refusal(() => decode([{ ...append, ...rest }]))).toMatch(message);
  });
});

describe("an RPC body", () => {
  test.each(["clusterId", "id", "storeId", "messages"])(
    "an RPC body without %s is rejected with an error that names the field",
    (field) => {
      const { [field]: _gone, ...rest } = head;
      expect(refusal(() => decodeRequest(JSON.stringify(rest), "N"))).toContain(`"${field}"`);
      expect(refusal(() => decodeResponse(JSON.stringify(rest), "N"))).toContain(`"${field}"`);
    },
  );

  test.each<[string, unknown]>([
    ["version", "1"],
    ["clusterId", 5],
    ["id", null],
    ["storeId", null],
    ["to", 5],
    ["toStoreId", null],
    ["size", -1],
    ["diskFull", 1],
    ["otherAddresses", [5]],
    ["otherAddresses", ["x".repeat(257)]],
    ["messages", {}],
  ])("an RPC body with an invalid %s is rejected with an error that names the field", (field, value) => {
    expect(refusal(() => decode([], { [field]: value }))).toContain(`"${field}"`);
  });

  test.each(["", "no", "[]", "null", "5", '"text"'])("the RPC body %j is rejected", (text) => {
    expect(refusal(() => decodeRequest(text, "N"))).toMatch(/body/);
    expect(refusal(() => parseObject(text))).toMatch(/body/);
  });

  test.each([[null], [5], ["x"], [[]]])(
    "an RPC body with %j in place of a message is rejected",
    (message) => {
      expect(refusal(() => decode([message]))).toContain("message 0 must be an object");
    },
  );

  test("a decoding error gives the position of the invalid message", () => {
    expect(refusal(() => decode([vote, { ...vote, term: "x" }]))).toContain('"term" of message 1');
  });

  test("an RPC body may omit the fields `version` and `to`", () => {
    const { version: _version, to: _to, ...rest } = head;
    expect(decodeRequest(JSON.stringify(rest), "N")).toEqual({ ...rest, version: 1, to: "" });
  });
});

describe("an RPC header", () => {
  // `Required` makes the compiler demand every new field here. The tests then fail until a form declares it.
  const introduction: Required<Introduction> = {
    clusterId: "c",
    id: "A",
    storeId: "s",
    run: "r",
    generation: 1,
    version: 2,
    level: 3,
    extraLevel: 4,
    release: "1.2.3",
    stateMachineVersion: 5,
    address: "http://a",
    otherAddresses: [":7001"],
    leaderAt: "http://b",
    storedLeader: { id: "B", address: "http://b" },
    size: 3,
    joins: { replaces: "C", stays: true, cluster: "c" },
    noPlace: true,
    diskFull: true,
    held: { index: 7, term: 2 },
    known: [{ storeId: "t", run: "q", index: 6, term: 1 }],
    problem: "rolled back",
  };

  test("every field of a request is decoded", () => {
    const request: Required<Omit<RequestHead, "padding">> = {
      ...introduction,
      to: "http://n",
      toStoreId: "u",
      asksFor: "p",
      surveys: true,
      depth: 1,
      part: { call: "1", offset: 0, total: 9, data: "AAEC" },
      writeProblem: "no majority",
      callProblem: "answers with status 413",
    };
    expect(decode([], { ...request, padding: "x" })).toStrictEqual({ ...request, messages: [] });
  });

  test("every field of a response is decoded", () => {
    const response: Required<ResponseHead> = {
      ...introduction,
      denied: true,
      cannotCall: "B",
      sightings: [{ id: "C", storeId: "v", address: "http://c", run: "o" }],
    };
    const exchange = { ...response, messages: [] };
    expect(decodeResponse(encodeExchange(exchange), "N")).toStrictEqual(exchange);
  });

  test("absent fields stay absent, and false markers are dropped", () => {
    expect(decode([], { diskFull: false, surveys: false })).toStrictEqual(head);
  });

  test("a leader's diagnostics are cut to 2,000 characters", () => {
    const notes = (length: number) => ({ writeProblem: "w".repeat(length), callProblem: "c".repeat(length) });
    expect(decode([], notes(2001))).toMatchObject(notes(2000));
  });
});
