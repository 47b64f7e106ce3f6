import type { FIGURE_2 } from "../../../../cli/lab/report/figure-2.ts";
import type { Edit } from "./programs.ts";
import { FAULTS } from "./programs.ts";

/** Adds a line after the line that ends with `end`. */
const after = (end: string, depth: number, line: string): Edit => [
  `${end}\n`,
  `${end}\n${"    ".repeat(depth)}${line}\n`,
];

/** Gives raft.py the rest of Figure 2: a disk, matchIndex and a state machine. */
export const WHOLE_PAPER: readonly Edit[] = [
  [
    "\n    def reset_timer",
    `        self.match_index, self.applied = {}, []
        if os.path.exists(args.id):
            with open(args.id) as file:
                self.term, self.voted_for, self.log = json.load(file)

    def save(self):
        with open(args.id + ".new", "w") as file:
            json.dump([self.term, self.voted_for, self.log], file)
            file.flush()
            os.fsync(file)
        os.replace(args.id + ".new", args.id)

    def apply(self):
        self.applied += self.log[len(self.applied) : self.commit_index + 1]

    def reset_timer`,
  ],
  after('term, None, "Follower"', 3, "self.save()"),
  after('args.id, "Candidate"', 4, "self.save()"),
  after('self.voted_for = request["candidate_id"]', 3, "self.save()"),
  after("self.log[index:] = [entry]", 4, "self.save()"),
  after('request["cmd"]})', 2, "self.save()"),
  after('self.state = "Leader"', 4, "self.match_index.clear()"),
  after("last_new))", 2, "self.apply()"),
  ['if reply and reply["success"]:', 'if reply and reply["success"] and self.term == term:'],
  [
    `if self.term == term == self.term_at(end - 1) and end - 1 > self.commit_index:
                        self.commit_index = end - 1`,
    `self.match_index[peer] = end - 1
                    copied = max(self.match_index.values())
                    if self.term_at(copied) == term and copied > self.commit_index:
                        self.commit_index = copied
                        self.apply()`,
  ],
];

/** Only then can leaderCommit be beyond the entries of the same call. */
export const ONE_ENTRY_PER_CALL: readonly Edit[] = [
  ["end = len(self.log)", "end = min(len(self.log), next_index + 1)"],
  ["self.log[next_index:]", "self.log[next_index:end]"],
];

const SAVED = "[self.term, self.voted_for, self.log]";
const IS_CONFLICT = 'self.term_at(index) != entry["term"]';
const IS_RECENT = '(request["last_log_term"], request["last_log_index"]) >= own';
const WAITS = "self.commit_index >= index, 2)";

/** Makes the leader lower nextIndex only after rejections for which this Python expression holds. */
const retriesIf = (condition: string): Edit[] => [
  ["False}\n        for", 'False, "is_short": prev >= len(self.log)}\n        for'],
  ["elif reply:", `elif reply and ${condition}:`],
];

/** For each rule, the edits that break it in the program with WHOLE_PAPER. */
export const BROKEN_RULES: Record<keyof typeof FIGURE_2, readonly Edit[]> = {
  "saves-term": [[SAVED, "[0, self.voted_for, self.log]"]],
  "saves-vote": [[SAVED, "[self.term, None, self.log]"]],
  "saves-log": [[SAVED, "[self.term, self.voted_for, []]"]],
  syncs: [["os.fsync(file)", "pass"]],
  "resets-next-index": [["follower, self.term, len(self.log)", "follower, self.term, 0"]],
  "resets-match-index": [["self.match_index.clear()", "pass"]],
  "refuses-old-leader": [['if request["term"] < self.term:', "if False:"]],
  "checks-prev-index": [["if prev >= len(self.log) or", "if prev < len(self.log) and"]],
  "checks-prev-term": [[' or self.term_at(prev) != request["prev_log_term"]', ""]],
  "replaces-conflict": [[IS_CONFLICT, "index >= len(self.log)"]],
  "drops-rest": [["self.log[index:] =", "self.log[index : index + 1] ="]],
  "keeps-matching": [[IS_CONFLICT, "True"]],
  appends: [["self.log[index:] = [entry]", "del self.log[index:]"]],
  "appends-once": [
    ["        last_new =", "            else:\n                self.log.append(entry)\n        last_new ="],
  ],
  "follows-commit": [['request["leader_commit"]', "-1"]],
  "limits-commit": [
    ...ONE_ENTRY_PER_CALL,
    ['min(request["leader_commit"], last_new)', 'request["leader_commit"]'],
  ],
  "refuses-old-candidate": [['granted = request["term"] == self.term', "granted = True"]],
  "votes-once": [['in (None, request["candidate_id"])', "!= args.id"]],
  "compares-lengths": [[IS_RECENT, 'request["last_log_term"] >= own[0]']],
  "compares-last-terms": [[IS_RECENT, 'request["last_log_index"] >= own[1]']],
  applies: [[" : self.commit_index + 1]", " :]"]],
  "term-from-vote": [
    [
      'self.see_term(request["term"])\n        granted = request["term"] ==',
      'if request["term"] > self.term:\n            self.voted_for = None\n        granted = request["term"] >=',
    ],
  ],
  "term-from-append": [['self.see_term(request["term"])\n        if', "if"]],
  "term-from-reply": [
    ['self.see_term(reply["term"])', "pass"],
    ['self.see_term(reply["term"] if reply else 0)', "pass"],
  ],
  "steps-down": FAULTS["never steps down"].edits,
  "frees-vote": [['term, None, "Follower"', 'term, self.voted_for, "Follower"']],
  "times-out": [['"Leader" or time', '"Leader" or self.log or time']],
  "heartbeat-resets-timer": [["self.reset_timer()\n        prev,", "prev,"]],
  "vote-resets-timer": [["self.reset_timer()\n        return 200", "pass\n        return 200"]],
  "raises-term": [["self.term + 1, args.id", "max(self.term, 1), args.id"]],
  "votes-for-itself": [['args.id, "Candidate"', 'None, "Candidate"']],
  "election-resets-timer": [["self.reset_timer()\n                print", "print"]],
  "asks-all": [["for peer in PEERS:", "for peer in [random.choice(PEERS)]:"]],
  "needs-majority": [
    ['"/request_vote", request)', '"/request_vote", request) or {"term": 0, "vote_granted": bool(self.log)}'],
  ],
  "ignores-late-votes": [[' and self.term == request["term"]:', ":"]],
  yields: FAULTS["stays a candidate beside its leader"].edits,
  "stands-again": [['== "Leader" or time', '!= "Follower" or time']],
  announces: [after("term, next_index):", 2, "time.sleep(0.15)")],
  "sends-heartbeats": [["lock.wait(0.15)", "lock.wait(1)"]],
  "takes-command": [["self.log.append({", 'return 200, {"success": True}\n        self.log.append({']],
  "responds-after-commit": FAULTS["answers OK without a majority"].edits,
  "sends-entries": [["entries=self.log[next_index:]", "entries=[]"]],
  "advances-next-index": [["next_index = end", "pass"]],
  "counts-sent": [["[peer] = end - 1", "[peer] = len(self.log) - 1"]],
  "retries-gap": retriesIf('not reply.get("is_short")'),
  "retries-conflict": retriesIf('reply.get("is_short")'),
  commits: [["self.commit_index = copied", "lock.wait(0.1)"]],
  "commits-by-majority": [after(WAITS, 2, "self.commit_index = max(self.commit_index, index)")],
  "never-commits-alone": [
    [WAITS, "self.commit_index >= index, 60)\n        self.commit_index = max(self.commit_index, index)"],
  ],
  "commits-own-term": [["self.term_at(copied) == term and ", ""]],
};
