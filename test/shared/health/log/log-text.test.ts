import { expect, test } from "vitest";
import { logText } from "../../../../shared/health/log/log-text.ts";
import type { NodeEvent } from "../../../../shared/replica/observe/events.ts";

type Trace = NodeEvent["trace"];
type Examples = {
  [Type in Trace["type"]]: [fields: Omit<Extract<Trace, { type: Type }>, "type">, line: string][];
};

/**
 * Every log line. A new event type does not compile until it is listed here. Some lines must not be reworded: see "Changing a
 * message" in CONTRIBUTING.md.
 */
const LINES: Examples = {
  started: [
    [{ port: null }, "[Node A] Started"],
    [
      { port: null, stored: { term: 3, leader: "B" } },
      "[Node A] Started from storage, after an idle period or a restart (term 3, leader B)",
    ],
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
    [
      { cause: "wake", leader: null },
      "[Node A] No active leader: starting an election without waiting for the timeout",
    ],
    [{ cause: "founding", leader: null }, "[Node A] Bootstrapping a new cluster"],
  ],
  "pre-candidate": [[{ term: 3, cause: "timeout" }, "[Node A] Starting a pre-vote (term 3, timeout)"]],
  "vote-received": [
    [{ term: 3, from: "B", preVote: false }, "[Node A] Vote received from B"],
    [{ term: 3, from: "B", preVote: true }, "[Node A] Pre-vote received from B (term 3)"],
  ],
  "vote-granted": [
    [{ term: 3, to: "B", preVote: false }, "[Node A] Voted for B (term 3)"],
    [{ term: 3, to: "B", preVote: true }, "[Node A] Granted a pre-vote to B (term 3)"],
  ],
  "vote-refused": [
    [
      { term: 3, to: "B", reason: "log-behind", preVote: false },
      "[Node A] Denied a vote to B (term 3, log-behind)",
    ],
    [
      { term: 3, to: "B", reason: "log-behind", preVote: true },
      "[Node A] Denied a pre-vote to B (term 3, log-behind)",
    ],
  ],
  leader: [[{ term: 3 }, "[Node A] Became Leader (term 3)"]],
  follows: [[{ term: 3, leader: "B" }, "[Node A] Follows B (term 3)"]],
  term: [[{ term: 3 }, "[Node A] Term 3"]],
  "stepped-down": [
    [{ term: 3, cause: "higher-term" }, "[Node A] Stepped down: saw a higher term (term 3)"],
    [{ term: 3, cause: "no-quorum" }, "[Node A] Stepped down: lost contact with the majority (term 3)"],
    [{ term: 3, cause: "storage-stalled" }, "[Node A] Stepped down: disk sync stalled (term 3)"],
    [{ term: 3, cause: "removed" }, "[Node A] Stepped down: removed from the cluster (term 3)"],
  ],
  "follower-lost-entries": [
    [
      { peer: "B", index: 7 },
      "[Leader A] Node B has lost entries that it had acknowledged, and no longer counts toward a majority (Raft index 7)",
    ],
  ],
  "committed-contradicted": [
    [
      { leader: "B", term: 3 },
      "[Node A] The log of leader B contradicts entries that this node has committed, so other nodes have lost data. This node ignores B and keeps its own data (term 3)",
    ],
  ],
  "transfer-started": [[{ to: "B" }, "[Leader A] Transferring leadership to B"]],
  "transfer-aborted": [[{ to: "B" }, "[Leader A] Aborted the leadership transfer to B"]],
  "peer-lost": [[{ peer: "B" }, "[Node A] Lost the connection to leader B"]],
  "late-wake": [[{ lateMs: 120.4 }, "[Node A] Timer fired 120 ms late"]],
  quiet: [[{ term: 3, leader: "B" }, "[Node A] Idle: quiescing until the next request (term 3)"]],
  "gave-up": [[{ term: 3 }, "[Node A] No leader found: quiescing until the next request (term 3)"]],
  awake: [[{ term: 3 }, "[Node A] Active again (term 3)"]],
  truncated: [
    [
      { from: 5, last: 7 },
      "[Node A] Dropped uncommitted entries that conflict with the leader's log (Raft index 5 to 7)",
    ],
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
  appended: [[{ first: 5, last: 7, term: 3, leader: false }, "[Node A] Appended Raft index 5 to 7 (term 3)"]],
  committed: [[{ index: 7, previous: 5 }, "[Node A] Committed up to Raft index 7"]],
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
      "[Node A] Cannot store the state, so the whole log is kept and replayed at every start: REASON",
    ],
  ],
  "tables-not-copied": [
    [
      { reason: "REASON" },
      "[Node A] Cannot copy the state's tables, so log compaction, snapshots and backups are disabled: REASON",
    ],
  ],
  "program-too-old": [
    [
      { problem: "PROBLEM" },
      "[Node A] This node runs an older program than other members: PROBLEM. It will not serve clients until you upgrade it",
    ],
  ],
  joining: [
    [{ lag: null }, "[Node A] Joining the cluster"],
    [{ lag: 5 }, "[Node A] Joining the cluster: 5 entries behind"],
  ],
  joined: [[{ role: "voter" }, "[Node A] Joined the cluster as a voter"]],
  "snapshot-begun": [
    [{ from: "B", after: 6 }, "[Node A] Receiving a snapshot from B, which has compacted entry 7"],
  ],
  "snapshot-not-sent": [[{ to: "B", problem: "PROBLEM" }, "[Node A] Cannot send a snapshot to B: PROBLEM"]],
  "snapshot-failed": [[{ problem: "PROBLEM" }, "[Node A] Restarting the snapshot transfer: PROBLEM"]],
  "snapshot-taken": [[{ index: 7 }, "[Node A] Installed a snapshot up to entry 7"]],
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
    [{ peer: "B", address: "http://b:8000" }, "[Node A] Reconnected to B at http://b:8000"],
    [{ peer: null, address: "http://b:8000" }, "[Node A] Reconnected to a peer at http://b:8000"],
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
      "[Node A] Disk space is available again (3 MB of 4 MB used, 9 MB free): new values are accepted",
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

test.for(Object.entries(LINES))("the %s event is logged in its exact wording", ([type, examples]) => {
  for (const [fields, line] of examples) expect(logText("A", { type, ...fields } as Trace)).toBe(line);
});

test("a long command is truncated, and followed by its length", () => {
  expect(logText("A", { type: "entry-applied", ordinal: 4, cmd: "x".repeat(1001) })).toBe(
    `[Node A] Apply → ${"x".repeat(1000)}… (1001 characters)`,
  );
});

test("a log line omits the placeholder address of a Durable Object", () => {
  const peer = { address: "http://object/C", problem: "does not answer" };
  expect([
    logText("A", { type: "no-majority", peers: [{ id: "C", ...peer }] }),
    logText("A", { type: "peer-unreached", peer: "C", ...peer }),
    logText("A", { type: "peer-reached", peer: "C", address: peer.address }),
  ]).toEqual([
    "[Node A] Waiting for a majority: C does not answer",
    "[Node A] Cannot reach C: it does not answer",
    "[Node A] Reconnected to C",
  ]);
});
