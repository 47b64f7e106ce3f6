import { expect, test } from "vitest";
import type { NodeEvent } from "../../../../shared/node/observe/events.ts";
import { logText } from "../../../../shared/node/observe/log-text.ts";

type Trace = NodeEvent["trace"];
type Examples = {
  [Type in Trace["type"]]: [fields: Omit<Extract<Trace, { type: Type }>, "type">, line: string][];
};

/**
 * Every log line, as released. Operators' alerts, the course lab and `ec2 lab` match these lines, so they must not be
 * reworded. A new event type does not compile until it is listed here.
 */
const LINES: Examples = {
  started: [
    [{ port: null }, "[Node A] Started"],
    [{ port: 8000 }, "[Node A] Started on port 8000"],
    [{ port: 8000, clientPort: 9000 }, "[Node A] Started on port 8000, for clients on port 9000"],
  ],
  resumed: [
    [{ directory: "data/A", term: 3, entries: 1 }, "[Node A] Resumes from data/A (term 3, 1 entry)"],
    [
      { directory: "data/A", term: 3, entries: 2, advice: "ADVICE" },
      "[Node A] Resumes from data/A (term 3, 2 entries). ADVICE",
    ],
  ],
  stopping: [[{}, "[Node A] Stopping"]],
  stopped: [[{}, "[Node A] Stopped"]],
  links: [
    [{ isCutOff: false }, "[Node A] Reconnected to the other nodes"],
    [{ isCutOff: true }, "[Node A] Cut off from the other nodes"],
  ],
  candidate: [[{ term: 3, cause: "timeout" }, "[Node A] Timeout → Candidate (term 3)"]],
  "candidacy-cause": [
    [{ cause: "peer-lost", leader: "B" }, "[Node A] Leader B is gone: its port refuses connections"],
    [{ cause: "peer-lost", leader: null }, "[Node A] The leader is gone: its port refuses connections"],
    [{ cause: "transfer", leader: "B" }, "[Node A] Leader B hands over"],
    [{ cause: "wake", leader: null }, "[Node A] No leader was found after the quiet time"],
    [
      { cause: "founding", leader: null },
      "[Node A] No listed node has a cluster yet: the wait for a leader is cut short",
    ],
  ],
  "pre-candidate": [
    [{ term: 3, cause: "timeout" }, "[Node A] Asks whether an election would succeed (term 3, timeout)"],
  ],
  "vote-received": [
    [{ term: 3, from: "B", preVote: false }, "[Node A] Vote received from B"],
    [{ term: 3, from: "B", preVote: true }, "[Node A] B would vote for it (term 3)"],
  ],
  "vote-granted": [
    [{ term: 3, to: "B", preVote: false }, "[Node A] Votes for B (term 3)"],
    [{ term: 3, to: "B", preVote: true }, "[Node A] Would vote for B (term 3)"],
  ],
  "vote-refused": [
    [
      { term: 3, to: "B", reason: "log-behind", preVote: false },
      "[Node A] Does not vote for B (term 3, log-behind)",
    ],
    [
      { term: 3, to: "B", reason: "log-behind", preVote: true },
      "[Node A] Would not vote for B (term 3, log-behind)",
    ],
  ],
  leader: [[{ term: 3 }, "[Node A] Became Leader (term 3)"]],
  follows: [[{ term: 3, leader: "B" }, "[Node A] Follows B (term 3)"]],
  term: [[{ term: 3 }, "[Node A] Term 3"]],
  "stepped-down": [
    [{ term: 3, cause: "higher-term" }, "[Node A] Stepped down: a higher term was seen (term 3)"],
    [{ term: 3, cause: "no-quorum" }, "[Node A] Stepped down: no majority answers (term 3)"],
    [{ term: 3, cause: "storage-stalled" }, "[Node A] Stepped down: the disk does not answer (term 3)"],
    [{ term: 3, cause: "removed" }, "[Node A] Stepped down: it was removed (term 3)"],
  ],
  "follower-lost-entries": [
    [
      { peer: "B", index: 7 },
      "[Leader A] Node B has lost entries that it had acknowledged: it does not count any more (Raft index 7)",
    ],
  ],
  "committed-contradicted": [
    [
      { leader: "B", term: 3 },
      "[Node A] The log of leader B contradicts entries that are committed here: other nodes have lost data. This node takes nothing from B and keeps its own data (term 3)",
    ],
  ],
  "transfer-started": [[{ to: "B" }, "[Leader A] Hands over to B"]],
  "transfer-aborted": [[{ to: "B" }, "[Leader A] Gave up handing over to B"]],
  "peer-lost": [[{ peer: "B" }, "[Node A] Lost its leader B"]],
  "late-wake": [[{ lateMs: 120.4 }, "[Node A] Woke up 120 ms late"]],
  quiet: [[{ term: 3, leader: "B" }, "[Node A] Quiet until it is needed (term 3)"]],
  "gave-up": [[{ term: 3 }, "[Node A] No leader was found: quiet until it is needed (term 3)"]],
  awake: [[{ term: 3 }, "[Node A] Awake (term 3)"]],
  truncated: [
    [{ from: 5, last: 7 }, "[Node A] Dropped uncommitted entries that conflict (Raft index 5 to 7)"],
  ],
  configuration: [
    [
      {
        index: 7,
        configuration: {
          slots: [
            { id: "A", address: "http://a:8000" },
            { id: null, address: "http://b:8000" },
          ],
        } as never,
      },
      "[Node A] Members A (http://b:8000) (Raft index 7)",
    ],
  ],
  appended: [[{ first: 5, last: 7, term: 3, leader: false }, "[Node A] Log has Raft index 5 to 7 (term 3)"]],
  committed: [[{ index: 7, previous: 5 }, "[Node A] Commit reaches Raft index 7"]],
  "entry-appended": [
    [
      { term: 3, ordinal: 4, cmd: "SET x=1", leader: false },
      '[Node A] Append log {"term":3,"cmd":"SET x=1"}',
    ],
    [{ term: 3, ordinal: 4, cmd: "SET x=1", leader: true }, "[Leader A] Append log entry SET x=1"],
  ],
  "entry-committed": [
    [{ ordinal: 4, index: 7, leader: false }, "[Node A] Entry committed (index=4)"],
    [{ ordinal: 4, index: 7, leader: true }, "[Leader A] Entry committed (index=4)"],
  ],
  "entry-applied": [[{ ordinal: 4, cmd: "SET x=1" }, "[Node A] Apply → SET x=1"]],
  "program-failed": [[{ what: "WHAT", error: "ERROR\n  at PLACE" }, "[Node A] WHAT failed: ERROR at PLACE"]],
  "state-not-stored": [
    [
      { reason: "REASON" },
      "[Node A] The state cannot be stored, so the log is kept and applied again at every start: REASON",
    ],
  ],
  "tables-not-copied": [
    [
      { reason: "REASON" },
      "[Node A] The state's tables cannot be copied, so the log is not shortened and there is no snapshot or backup: REASON",
    ],
  ],
  "program-too-old": [
    [
      { problem: "PROBLEM" },
      "[Node A] This node's program is older than that of other members: PROBLEM. The node serves no client until it is started with theirs",
    ],
  ],
  joining: [
    [{ lag: null }, "[Node A] Joins the cluster"],
    [{ lag: 5 }, "[Node A] Joins the cluster: 5 entries are missing"],
  ],
  joined: [[{ role: "voter" }, "[Node A] Has joined the cluster as a voter"]],
  "snapshot-begun": [
    [{ from: "B", after: 6 }, "[Node A] Reads a snapshot from B, which no longer has entry 7"],
  ],
  "snapshot-not-sent": [[{ to: "B", problem: "PROBLEM" }, "[Node A] Cannot send a snapshot to B: PROBLEM"]],
  "snapshot-failed": [[{ problem: "PROBLEM" }, "[Node A] Begins the snapshot anew: PROBLEM"]],
  "snapshot-taken": [[{ index: 7 }, "[Node A] Took in the snapshot, up to entry 7"]],
  "peer-unreached": [
    [
      { peer: "B", address: "http://b:8000", problem: "PROBLEM" },
      "[Node A] Cannot reach B: http://b:8000 PROBLEM",
    ],
    [
      { peer: null, address: "http://b:8000", problem: "PROBLEM" },
      "[Node A] Cannot reach a peer: http://b:8000 PROBLEM",
    ],
  ],
  "peer-reached": [
    [{ peer: "B", address: "http://b:8000" }, "[Node A] Reached B again at http://b:8000"],
    [{ peer: null, address: "http://b:8000" }, "[Node A] Reached a peer again at http://b:8000"],
  ],
  "no-majority": [
    [
      {
        peers: [
          { id: "B", address: "http://b:8000", problem: "PROBLEM" },
          { id: null, address: "http://c:8000", problem: "PROBLEM" },
        ],
      },
      "[Node A] Waiting for a majority: B at http://b:8000 PROBLEM, a peer at http://c:8000 PROBLEM",
    ],
  ],
  disk: [
    [
      { used: 3000000, quota: 4000000, free: 9000000, isFull: false },
      "[Node A] The disk has room for new values again (3 MB of 4 MB used, 9 MB free)",
    ],
    [
      { used: 3000000, quota: 4000000, free: 9000000, isFull: true },
      "[Node A] The disk is nearly full (3 MB of 4 MB used, 9 MB free): new values are refused",
    ],
  ],
  notice: [[{ message: "MESSAGE" }, "[Node A] MESSAGE"]],
  recording: [[{ message: "MESSAGE" }, "[Node A] MESSAGE"]],
  refused: [[{ peer: null, address: null, code: "removed", message: "MESSAGE" }, "[Node A] MESSAGE"]],
};

test.for(Object.entries(LINES))("the %s event is logged in its released wording", ([type, examples]) => {
  for (const [fields, line] of examples) expect(logText("A", { type, ...fields } as Trace)).toBe(line);
});

test("a long command is truncated, and followed by its length", () => {
  expect(logText("A", { type: "entry-applied", ordinal: 4, cmd: "x".repeat(1001) })).toBe(
    `[Node A] Apply → ${"x".repeat(1000)}… (1001 characters)`,
  );
});
