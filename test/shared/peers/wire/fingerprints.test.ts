import { expect, test } from "vitest";
import { decodeRequest, encodeExchange } from "../../../../shared/peers/wire/wire.ts";
import { packExchange, unpackRequest } from "../../../../shared/peers/wire/wire-packed.ts";
import { fingerprintOf } from "../../../../shared/replica/log/entry-fingerprints.ts";
import type { NodeMessage } from "../../../../shared/replica/messages.ts";

const head = { version: 1, clusterId: "c", id: "A", storeId: "s", to: "http://n" };
const envelope = { from: "A", to: "N", term: 2 };
const append = {
  ...envelope,
  leaderId: "A",
  prevLogIndex: 7,
  prevLogTerm: 2,
  leaderCommit: 7,
  pastCommit: 5,
};
const response = { ...envelope, success: true, matchIndex: 7, conflictIndex: 0, conflictTerm: 0 };
const vote = { ...envelope, candidateId: "A", lastLogIndex: 7, lastLogTerm: 2, leadershipTransfer: false };

const MESSAGES: readonly NodeMessage[] = [
  { type: "AppendEntries", ...append, heartbeatMs: 100, round: 1, entries: [] },
  { type: "AppendEntriesResponse", ...response, prevLogIndex: 7, round: 1 },
  { type: "ReadIndexResponse", ...envelope, readId: 1, readIndex: 7 },
  { type: "RequestVote", ...vote, preVote: true },
  { type: "LogsDiffer", ...envelope, index: 7 },
];

test.each([{}, { time: 0 }, { time: 9, checksum: 2 ** 32 - 1 }])(
  "a log entry's fingerprint with %j round-trips in both wire encodings",
  (known) => {
    const messages = MESSAGES.map((message) => ({
      ...message,
      fingerprint: { index: 7, term: 2, ...known },
    }));
    expect(unpackRequest(packExchange(head, messages), "N").messages).toEqual(messages);
    expect(decodeRequest(encodeExchange({ ...head, messages }), "N").messages).toEqual(messages);
  },
);

test("an entry's checksum is the same in every release", () => {
  const origin = { node: "A", boot: 3, sequence: 4, floor: 1 };
  const data = { time: 9, origin, schema: 1, bytes: new TextEncoder().encode("SET x=1") };
  expect(fingerprintOf({ index: 7, term: 2, kind: "command", size: 71, data }).checksum).toBe(401899399);
  expect(fingerprintOf({ index: 7, term: 2, kind: "noop", size: 64, data }).checksum).toBe(3600605848);
});
