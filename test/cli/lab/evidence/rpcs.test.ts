import { describe, expect, test } from "vitest";
import type { LabCluster } from "../../../../cli/lab/cluster/cluster.ts";
import type { HttpMessage } from "../../../../cli/lab/evidence/rpcs/http-reader.ts";
import { HttpReader } from "../../../../cli/lab/evidence/rpcs/http-reader.ts";
import { Inference } from "../../../../cli/lab/evidence/rpcs/inference.ts";
import { readReply, readRpc } from "../../../../cli/lab/evidence/rpcs/rpc.ts";
import { Traffic } from "../../../../cli/lab/evidence/rpcs/traffic.ts";
import { doubleVote, voteOfCandidate } from "../../../../cli/lab/failures/vote-causes.ts";

const post = (path: string, body: unknown) => ({ line: `POST ${path} HTTP/1.1`, body: JSON.stringify(body) });
const reply = (body: unknown, status = 200) => ({ line: `HTTP/1.0 ${status} X`, body: JSON.stringify(body) });

describe("parsing HTTP messages", () => {
  const STREAM = Buffer.from(
    [
      "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n→",
      "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nab\r\n1\r\nc\r\n0\r\n\r\n",
      "HTTP/1.1 204 No Content\r\n\r\n",
      "HTTP/1.0 200 OK\r\n\r\nuntil the end",
    ].join(""),
  );

  test.each([1, 7, STREAM.length])("HTTP messages are parsed from chunks of %i bytes", (size) => {
    const bodies: string[] = [];
    const reader = new HttpReader(({ body }) => bodies.push(body));
    for (let at = 0; at < STREAM.length; at += size) reader.push(STREAM.subarray(at, at + size));
    expect(bodies).toEqual(["→", "abc", ""]);
    reader.end();
    expect(bodies.at(-1)).toBe("until the end");
  });

  test("a chunked request that offers HTTP/2 keeps its body, and the start of the next request is noticed", () => {
    const bodies: string[] = [];
    const reader = new HttpReader(({ body }) => bodies.push(body));
    const head =
      "POST /vote HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: h2c\r\nTransfer-Encoding: chunked\r\n\r\n";
    reader.push(Buffer.from(`${head}2\r\n{}\r\n0\r\n\r\nPOST /vo`));
    expect([bodies, reader.isInMessage]).toEqual([["{}"], true]);
  });

  test.each(['{"type":"vote"}\n', "\0\0\0\x05hello", "HTTP/1.1 101 Switching\r\n\r\n"])(
    "the lab's HTTP parser stops parsing at the non-HTTP input %j",
    (bytes) => {
      const reader = new HttpReader(() => expect.unreachable());
      reader.push(Buffer.from(bytes));
      expect(reader.hasGivenUp).toBe(true);
    },
  );
});

test.each([
  ["/RequestVote", { term: 1 }, "vote"],
  ["/rpc", { term: 1, candidateId: "A" }, "vote"],
  ["/rpc", { type: "AppendEntries", data: { term: 1 } }, "append"],
  ["/heartbeat", { current_term: 1 }, "append"],
  ["/replicate", { term: 1, entry: "SET x=5" }, "append"],
  ["/request_vote", { term: 1, pre_vote: true }, "pre-vote"],
  ["/append_response", { term: 1 }, "other"],
  ["/vote", { term: 1, vote_granted: true }, "other"],
  ["/append_entries", {}, "other"],
  ["/ping", { term: 1 }, "other"],
])("POST %s %j is classified as an RPC of type %s", (path, body, type) => {
  expect(readRpc(post(path, body)).type).toBe(type);
});

test.each([
  [{ voteGranted: true }, 200, true],
  [{ ok: true, vote_granted: false }, 200, false],
  [{ term: 1, yes: true }, 200, true],
  [{ ok: true, voted: false }, 200, false],
  [{ ok: true, voted: true }, 200, true],
  [{ ok: true, yes: false }, 200, null],
  [{ ok: true, voted_for: "B" }, 200, null],
  [{ success: true, result: "denied" }, 200, null],
  [{ ok: true, voter: "B", preVote: false }, 200, true],
  [{ term: 1 }, 200, null],
  [{ success: true }, 500, false],
])("the RPC reply %j with status %i is interpreted as %s", (body, status, isYes) => {
  expect(readReply(reply(body, status)).isYes).toBe(isYes);
});

describe("inferring the state of a program without /status from its RPCs", () => {
  const X = { term: 1, command: "SET x=5" };

  function elected() {
    const inference = new Inference();
    let now = 0;
    const traffic = new Traffic(() => now++, inference);
    const rpc = (way: string, request: HttpMessage, answer: object) =>
      traffic.record(way[0]!, way[1]!, request)(reply(answer));
    const append = (way: string, fields: object, success = true, term = 1) => {
      const empty = { term, prevLogIndex: -1, prevLogTerm: 0, leaderCommit: -1, entries: [] };
      rpc(way, post("/append", { ...empty, ...fields }), { term, success });
    };
    rpc("AB", post("/vote", { term: 1 }), { term: 1, granted: true });
    append("AB", {});
    inference.expect(X.command);
    return { inference, traffic, rpc, append };
  }

  test("the lab infers from observed RPCs each node's role, and which nodes accepted a write", () => {
    const { inference, append } = elected();
    append("AB", { entries: [X] });
    append("AC", { entries: [X] }, false);
    const seen = ["A", "B", "C"].map((id) => [inference.roleOf(id).role, inference.logOf(id)?.length]);
    expect(seen).toEqual([
      ["Leader", 1],
      ["Follower", 1],
      ["Follower", 0],
    ]);
  });

  test("a deposed leader's AppendEntries does not change a follower's inferred log", () => {
    const { inference, rpc, append } = elected();
    inference.expect("SET lost=1");
    append("CB", { entries: [{ ...X, term: 2 }] }, true, 2);
    rpc("AB", post("/append", { term: 1, entries: ["SET lost=1"] }), { status: "stale" });
    expect(inference.logOf("B")?.map(({ cmd }) => cmd)).toEqual(["SET x=5"]);
  });

  test.each([{ success: true }, { success: true, term: 1 }, { success: true, term: 2 }])(
    "the reply %j to a deposed leader does not count as replicating its entry",
    (answer) => {
      const { inference, rpc, append } = elected();
      append("CB", {}, true, 2);
      rpc("AB", post("/append", { term: 1, entries: [X] }), answer);
      append("CA", { entries: [{ term: 2 }] }, true, 2);
      append("AB", { entries: [X] }, true, 3);
      expect(inference.violation?.message).toMatch(/^A kept a conflicting entry/);
    },
  );

  test("a successful AppendEntries reply counts as replication even if the follower saw a higher term while replying", () => {
    const { inference, traffic, append } = elected();
    const answer = traffic.record("A", "B", post("/append", { term: 1, entries: [X] }));
    append("CB", {}, true, 2);
    answer(reply({ success: true }));
    append("AC", { entries: [X], leaderCommit: 0 }, false);
    expect(inference.violation).toBeNull();
  });

  test("the lab does not reconstruct a node's log from RPCs whose commands it cannot decode", () => {
    const { inference, append } = elected();
    append("AB", { entries: [{ term: 1, command: "U0VUIHg9NQ==" }] });
    expect(inference.logOf("B")).toBeNull();
  });

  test("a node is inferred to be leader after two rounds of heartbeats, not after one stray round", () => {
    const { inference, append } = elected();
    for (const way of ["BA", "BC"]) append(way, {}, false);
    expect(inference.roleOf("B").role).toBe("Follower");
    append("BC", {});
    expect([inference.roleOf("A").role, inference.roleOf("B").role]).toEqual(["Leader", "Leader"]);
  });

  test("two rounds of heartbeats identify a leader even if a rival's heartbeats come in between", () => {
    const { inference, append } = elected();
    for (const way of ["BA", "BC"]) append(way, {}, false);
    append("AB", {});
    append("BC", {});
    expect(inference.roleOf("B").role).toBe("Leader");
  });

  test.each([
    [-1, undefined],
    [0, "majority-commits"],
  ])(
    "if a new entry's first AppendEntries already has leaderCommit %i, the lab reports this violation: %s",
    (leaderCommit, rule) => {
      const { inference, append } = elected();
      append("AB", { entries: [X], leaderCommit });
      expect(inference.violation?.rule).toBe(rule);
    },
  );

  test("a vote for a second candidate in one term is detected, and a repeated vote for the same candidate is allowed", () => {
    const { traffic, rpc } = elected();
    rpc("AB", post("/vote", { term: 1 }), { granted: true });
    expect(traffic.doubleVote()).toBeUndefined();
    rpc("CB", post("/vote", { term: 1 }), { granted: true });
    expect(traffic.doubleVote()?.map(({ from }) => from)).toEqual(["A", "C"]);
  });

  test.each([
    ["vote", "one-leader"],
    ["vote, restart", "one-leader"],
    ["restart, vote", "survives-restart"],
    ["restart, vote, restart", "survives-restart"],
  ])(
    "a node that votes twice in one term (steps after its first vote: %s) violates the rule %s",
    (steps, rule) => {
      const { traffic, rpc } = elected();
      for (const step of steps.split(", ")) {
        if (step === "restart") traffic.started("B");
        else rpc("CB", post("/vote", { term: 1 }), { granted: true });
      }
      expect(doubleVote({ observer: { traffic } } as LabCluster)?.rule).toBe(rule);
    },
  );

  test.each([
    ["in the term of its own candidacy", 1, false, true],
    ["in a later term", 2, false, false],
    ["after a restart", 1, true, false],
  ])(
    "a candidate's vote for a rival is a double vote only in the same term and without a restart: a vote %s",
    (_, term, isRestarted, isSecond) => {
      const { traffic, rpc } = elected();
      if (isRestarted) traffic.started("A");
      rpc("CA", post("/vote", { term }), { granted: true });
      expect(voteOfCandidate({ observer: { traffic } } as LabCluster)?.text).toEqual(
        isSecond
          ? expect.stringMatching(/^A voted twice in term 1: for itself at .* and for C at /)
          : undefined,
      );
    },
  );
});
