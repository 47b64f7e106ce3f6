import type { LogRule, VoteRule } from "../../../../cli/lab/cluster/findings.ts";
import { BROKEN_RULES, ONE_ENTRY_PER_CALL } from "./broken-rules.ts";
import { COUNTS_AFTER_LOOP, NO_LOG_IN_VOTES, NO_TERM_IN_REPLIES, OWN_LENGTH } from "./dialects.ts";
import type { Edit, Student } from "./programs.ts";

/** Faults in the program with WHOLE_PAPER that another trait of the program could hide from scenarios 11 and 12. */

export interface SoloFault {
  readonly rule: VoteRule | LogRule;
  readonly edits: readonly Edit[];
  readonly status?: Student["status"];
  /** Why the lab leaves the rule unchecked. Without it, the lab must name the rule. */
  readonly skip?: string;
  /** The rule's hint, applied to the letter. The lab must then confirm the rule. */
  readonly repair?: readonly Edit[];
}

const VOTE_HANDLER = "def request_vote(self, request):\n";
const IS_FREE = 'self.voted_for in (None, request["candidate_id"])';
const IS_RECENT = '(request["last_log_term"], request["last_log_index"]) >= own';
const STORES = `        for index, entry in enumerate(entries, prev + 1):
            if self.term_at(index) != entry["term"]:
                self.log[index:] = [entry]
                self.save()
`;
const FOLLOWS_COMMIT = 'self.commit_index = max(self.commit_index, min(request["leader_commit"], last_new))';

const first = (handler: string, ...lines: string[]): Edit => [
  handler,
  handler + lines.map((line) => `        ${line}\n`).join(""),
];
/** Replaces the way in which a follower stores entries. */
const stores = (...lines: string[]): Edit => [
  STORES,
  `${lines.map((line) => `        ${line}\n`).join("")}        self.save()\n`,
];
const storesByHint = ([, faulty]: Edit): Edit => [
  faulty,
  stores(
    "for index, entry in enumerate(entries, prev + 1):",
    '    if index < len(self.log) and self.log[index]["term"] != entry["term"]:',
    "        del self.log[index:]",
    "    if index >= len(self.log):",
    "        self.log.append(entry)",
  )[1],
];

const ECHOES_TERM: Edit = ['{"term": self.term, "vote_granted"', '{"term": request["term"], "vote_granted"'];
const FIRST_COME: readonly Edit[] = [
  ...BROKEN_RULES["refuses-old-candidate"],
  [IS_FREE, "self.voted_for is None"],
];
const ONLY_HIGHER_TERMS: Edit = [
  'self.see_term(request["term"])\n        granted = request["term"] == self.term',
  'granted = request["term"] > self.term\n        self.see_term(request["term"])',
];
const FORGETS_VOTE: Edit = [
  "            if reply is None:\n",
  '            if reply is None:\n                if self.state == "Candidate":\n                    self.state, self.voted_for = "Follower", None\n',
];
const CUTS = stores("self.log[prev + 1 :] = entries");
const EXTENDS = stores("self.log = self.log + entries if prev >= 0 else entries + self.log[len(entries) :]");

export const SOLO_FAULTS: Record<string, SoloFault> = {
  "echoes the term of a RequestVote without adopting it": {
    rule: "term-from-vote",
    edits: [...BROKEN_RULES["term-from-vote"], ECHOES_TERM],
    repair: [
      first(
        VOTE_HANDLER,
        'if request["term"] > self.term:',
        '    self.term, self.voted_for, self.state = request["term"], None, "Follower"',
      ),
    ],
  },
  "keeps its term, which only its next election shows": {
    rule: "term-from-vote",
    edits: [...BROKEN_RULES["term-from-vote"], NO_TERM_IN_REPLIES],
    status: "none",
  },
  "votes whenever votedFor is empty": {
    rule: "refuses-old-candidate",
    edits: FIRST_COME,
    repair: [
      first(
        VOTE_HANDLER,
        'if request["term"] < self.term:',
        '    return 200, {"term": self.term, "vote_granted": False}',
      ),
    ],
  },
  "votes whenever votedFor is empty, and sets it to each leader": {
    rule: "refuses-old-candidate",
    edits: [
      ...FIRST_COME,
      ["        prev, entries =", '        self.voted_for = request["leader_id"]\n        prev, entries ='],
    ],
    skip: "never voted in a term that it had already reached",
  },
  "forgets its own vote after a lost election": {
    rule: "votes-for-itself",
    edits: [FORGETS_VOTE],
    repair: [['self.state, self.voted_for = "Follower", None', 'self.state = "Follower"']],
  },
  "refuses as a candidate, but records no vote": {
    rule: "votes-for-itself",
    edits: [...BROKEN_RULES["votes-for-itself"], [IS_FREE, `${IS_FREE} and self.state == "Follower"`]],
    skip: "did not keep its own vote",
  },
  "saves its vote only with a new term": {
    rule: "saves-vote",
    edits: [['request["candidate_id"]\n            self.save()', 'request["candidate_id"]']],
    repair: [
      [
        "        if granted:\n",
        '        if granted:\n            self.voted_for = request["candidate_id"]\n            self.save()\n',
      ],
    ],
  },
  "saves no vote, and votes only in higher terms": {
    rule: "saves-vote",
    edits: [...BROKEN_RULES["saves-vote"], ONLY_HIGHER_TERMS],
    skip: "never voted in a term that it had already reached",
  },
  "checks each vote, but not again after the last reply": {
    rule: "ignores-late-votes",
    edits: [...COUNTS_AFTER_LOOP, ["if votes > 0 and is_current():", "if votes > 0:"]],
    repair: [
      ["if votes > 0:", 'if votes > 0 and self.state == "Candidate" and self.term == request["term"]:'],
    ],
  },
  "adopts no term from a reply to RequestVote": {
    rule: "term-from-reply",
    edits: BROKEN_RULES["term-from-reply"].slice(0, 1),
    repair: [
      [
        "            # Of three nodes",
        '            if reply["term"] > self.term:\n                self.term, self.voted_for, self.state = reply["term"], None, "Follower"\n                self.reset_timer()\n            # Of three nodes',
      ],
    ],
  },
  "steps down at a reply to AppendEntries, but keeps its term": {
    rule: "term-from-reply",
    edits: [
      [
        'self.see_term(reply["term"] if reply else 0)',
        'if reply and reply["term"] > self.term:\n                    self.state = "Follower"\n                    return',
      ],
    ],
    skip: "adopted the term only after it had started an election",
  },
  "cuts its log at every AppendEntries, and has no log fields in RequestVote": {
    rule: "keeps-matching",
    edits: [CUTS, ...NO_LOG_IN_VOTES],
    repair: [storesByHint(CUTS)],
  },
  "cuts its log, which only its AppendEntries show": {
    rule: "keeps-matching",
    edits: [CUTS, ...NO_LOG_IN_VOTES],
    status: "none",
  },
  "cuts its log only at a heartbeat": {
    rule: "keeps-matching",
    edits: [
      [
        "        last_new =",
        "        if not entries:\n            del self.log[prev + 1 :]\n        last_new =",
      ],
    ],
  },
  "appends a repeated entry again, except at the start of the log": {
    rule: "appends-once",
    edits: [EXTENDS, ...NO_LOG_IN_VOTES],
    status: "log_length",
    repair: [storesByHint(EXTENDS)],
  },
  "needs a candidate's last term and its length to be at least its own": {
    rule: "compares-last-terms",
    edits: [[IS_RECENT, 'request["last_log_term"] >= own[0] and request["last_log_index"] >= own[1]']],
    skip: "Compare lengths only if the last terms are equal",
    repair: [
      [
        'request["last_log_term"] >= own[0] and request["last_log_index"] >= own[1]',
        '(request["last_log_term"] > own[0] or request["last_log_term"] == own[0] and request["last_log_index"] >= own[1])',
      ],
    ],
  },
  "takes the follower's own log length as matchIndex": {
    rule: "counts-sent",
    edits: [OWN_LENGTH, ["[peer] = end - 1", '[peer] = reply["match_index"]']],
    repair: [
      [
        '[peer] = reply["match_index"]',
        '[peer] = max(self.match_index.get(peer, -1), request["prev_log_index"] + len(request["entries"]))',
      ],
    ],
  },
  "commits entries of old terms, and has no log fields in RequestVote": {
    rule: "commits-own-term",
    edits: [...BROKEN_RULES["commits-own-term"], ...NO_LOG_IN_VOTES],
    repair: [
      [
        "if copied > self.commit_index:",
        "if copied > self.commit_index and self.term_at(copied) == self.term:",
      ],
    ],
  },
  "limits its commitIndex only to its own log": {
    rule: "limits-commit",
    edits: [
      ...ONE_ENTRY_PER_CALL,
      ["last_new = min(prev + len(entries), len(self.log) - 1)", "last_new = len(self.log) - 1"],
    ],
    repair: [
      [
        FOLLOWS_COMMIT,
        'self.commit_index = max(self.commit_index, min(request["leader_commit"], prev + len(entries)))',
      ],
    ],
  },
  "has no limit on its commitIndex, but ignores leaderCommit in a heartbeat": {
    rule: "limits-commit",
    edits: [
      ...ONE_ENTRY_PER_CALL,
      [FOLLOWS_COMMIT, 'if entries:\n            self.commit_index = request["leader_commit"]'],
    ],
    skip: "a heartbeat does not raise",
  },
};

/** Ways in which a node stops working, and what the report must say. */
export const BREAKDOWNS: Record<string, { readonly edits: readonly Edit[]; readonly says: RegExp }> = {
  "exits when a call times out": {
    edits: [
      ["timeout=5", "timeout=0.3"],
      ["    except Exception:", "    except TimeoutError:\n        raise\n    except Exception:"],
    ],
    says: /A exited \(exit code 1\) after printing: TimeoutError: timed out/,
  },
  "exits while it handles a request": {
    edits: [
      first(
        VOTE_HANDLER,
        'if request["term"] < self.term:',
        '    print("KeyError: old", flush=True)',
        "    os._exit(7)",
      ),
    ],
    says: /A exited \(exit code 7\) after printing: KeyError: old/,
  },
  "exits after it has reported a dropped call": {
    edits: [
      first(
        VOTE_HANDLER,
        'if request["term"] < self.term:',
        '    print("ConnectionResetError: reset by peer\\nfatal error: concurrent map writes", flush=True)',
        "    os._exit(2)",
      ),
    ],
    says: /A exited \(exit code 2\) after printing: fatal error: concurrent map writes/,
  },
  "deadlocks when it is deposed": {
    edits: [
      [
        'if self.state == "Leader":\n                self.reset_timer()',
        'if self.state == "Leader":\n                threading.Event().wait()',
      ],
    ],
    says: /may be deadlocked/,
  },
  "prints an error and then hangs": {
    edits: [
      first(
        VOTE_HANDLER,
        'if request["term"] < self.term:',
        '    print("KeyError: old", flush=True)',
        "    threading.Event().wait()",
      ),
    ],
    says: /no response.*It printed: KeyError: old/,
  },
  "never restarts its timer as a follower": {
    edits: [["        prev, entries =", '        self.deadline = float("inf")\n        prev, entries =']],
    says: /Check that its election timer runs again/,
  },
};
