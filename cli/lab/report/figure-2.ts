import type { LabEvidence } from "../cluster/findings.ts";
import type { ScenarioName } from "../evidence/scenario-list.ts";

export interface PaperRule {
  readonly text: string;
  /** The scenario that detects a violation of this rule. Without a scenario, the lab detects it only by chance. */
  readonly scenario?: ScenarioName;
  /**
   * What the lab must have observed for the rule to count as checked, such as a term in /status. Without that observation,
   * the scenario can pass although the rule is broken.
   */
  readonly needs?: LabEvidence;
}

/**
 * The rules of the Raft paper's Figure 2, in its order. A rule with independent parts, such as persisting term, vote and
 * log, has one item for each part.
 */
export const FIGURE_2 = {
  "saves-term": { text: "currentTerm survives a restart.", scenario: "restart", needs: "term restored" },
  "saves-vote": { text: "votedFor survives a restart.", scenario: "vote-rules", needs: "saves-vote" },
  "saves-log": { text: "The log survives a restart.", scenario: "restart", needs: "log restored" },
  syncs: { text: "State is synced to disk (fsync) before the node responds." },
  "resets-next-index": { text: "A new leader sets each nextIndex to the end of its log." },
  "resets-match-index": { text: "A new leader resets each matchIndex." },
  "refuses-old-leader": {
    text: "A node refuses AppendEntries of an older term.",
    scenario: "partitioned-leader",
    needs: "old term refused",
  },
  "checks-prev-index": {
    text: "A follower refuses AppendEntries if it has no entry at prevLogIndex.",
    scenario: "partitioned-follower",
    needs: "gap refused",
  },
  "checks-prev-term": {
    text: "A follower refuses AppendEntries if its entry at prevLogIndex does not have prevLogTerm.",
    scenario: "partitioned-leader",
    needs: "conflict refused",
  },
  "replaces-conflict": {
    text: "A follower replaces an entry that conflicts with a new one.",
    scenario: "partitioned-leader",
    needs: "longer log dropped",
  },
  "drops-rest": {
    text: "A follower removes all entries after a conflict.",
    scenario: "partitioned-leader",
    needs: "longer log dropped",
  },
  "keeps-matching": {
    text: "A follower removes no entry without a conflict, even if an AppendEntries arrives late.",
    scenario: "log-rules",
    needs: "keeps-matching",
  },
  appends: { text: "A follower appends new entries.", scenario: "replication", needs: "log" },
  "appends-once": {
    text: "A repeated AppendEntries adds no entry twice.",
    scenario: "log-rules",
    needs: "appends-once",
  },
  "follows-commit": {
    text: "A follower raises its commitIndex to leaderCommit.",
    scenario: "replication",
    needs: "commitIndex",
  },
  "limits-commit": {
    text: "A follower's commitIndex stops at the last entry that the AppendEntries confirms.",
    scenario: "log-rules",
    needs: "limits-commit",
  },
  "refuses-old-candidate": {
    text: "A node refuses RequestVote of an older term.",
    scenario: "vote-rules",
    needs: "refuses-old-candidate",
  },
  "votes-once": {
    text: "A node grants its vote to only one other node in a term.",
    scenario: "two-candidates",
    needs: "second vote refused",
  },
  "compares-lengths": {
    text: "A voter refuses a shorter log with the same last term.",
    scenario: "old-log",
    needs: "shorter log refused",
  },
  "compares-last-terms": {
    text: "A voter compares lastLogTerm before comparing log length.",
    scenario: "log-rules",
    needs: "compares-last-terms",
  },
  applies: { text: "A node applies committed entries to its state machine, in order (lastApplied)." },
  "term-from-vote": {
    text: "A node adopts a higher term from RequestVote.",
    scenario: "vote-rules",
    needs: "term-from-vote",
  },
  "term-from-append": {
    text: "A node adopts a higher term from AppendEntries.",
    scenario: "follower-failure",
    needs: "term adopted",
  },
  "term-from-reply": {
    text: "A node adopts a higher term from a reply.",
    scenario: "vote-rules",
    needs: "term-from-reply",
  },
  "steps-down": {
    text: "A deposed leader becomes a follower.",
    scenario: "partitioned-leader",
    needs: "leader deposed",
  },
  "frees-vote": { text: "A new term clears votedFor.", scenario: "leader-failure", needs: "vote freed" },
  "times-out": { text: "A follower that hears no leader starts an election.", scenario: "leader-failure" },
  "heartbeat-resets-timer": { text: "The leader's AppendEntries resets a follower's election timer." },
  "vote-resets-timer": { text: "Granting a vote resets the election timer." },
  "raises-term": { text: "A candidate raises its term.", scenario: "leader-failure", needs: "term" },
  "votes-for-itself": {
    text: "A candidate records its own vote in votedFor.",
    scenario: "vote-rules",
    needs: "votes-for-itself",
  },
  "election-resets-timer": { text: "A candidate resets its election timer." },
  "asks-all": { text: "A candidate sends RequestVote to all other nodes." },
  "needs-majority": {
    text: "A candidate needs the votes of a majority.",
    scenario: "partitioned-follower",
    needs: "election lost alone",
  },
  "ignores-late-votes": {
    text: "A candidate counts no vote from an earlier term.",
    scenario: "vote-rules",
    needs: "ignores-late-votes",
  },
  yields: {
    text: "A candidate follows a leader of its own term.",
    scenario: "two-candidates",
    needs: "candidate yielded",
  },
  "stands-again": {
    text: "A candidate starts a new election after a split vote.",
    scenario: "partitioned-follower",
    needs: "election repeated",
  },
  announces: { text: "A new leader sends its first heartbeat at once." },
  "sends-heartbeats": { text: "An idle leader sends heartbeats often enough to prevent elections." },
  "takes-command": {
    text: "A leader appends a client's command to its log.",
    scenario: "replication",
    needs: "log",
  },
  "responds-after-commit": {
    text: "A leader reports a write as committed only after the commit.",
    scenario: "partitioned-leader",
    needs: "write stranded",
  },
  "sends-entries": {
    text: "A leader sends each follower the entries from its nextIndex on.",
    scenario: "replication",
  },
  "advances-next-index": { text: "After a success, a leader raises nextIndex." },
  "counts-sent": {
    text: "After a success, matchIndex covers only the entries that the leader sent in that call.",
    scenario: "log-rules",
    needs: "counts-sent",
  },
  "retries-gap": {
    text: "A leader lowers nextIndex for a follower that lacks entries.",
    scenario: "partitioned-follower",
    needs: "gap refused",
  },
  "retries-conflict": {
    text: "A leader lowers nextIndex for a follower whose entries conflict.",
    scenario: "partitioned-leader",
    needs: "conflict refused",
  },
  commits: {
    text: "A leader commits an entry that a majority has.",
    scenario: "replication",
    needs: "commitIndex",
  },
  "commits-by-majority": {
    text: "A leader commits no entry without a majority.",
    scenario: "partitioned-leader",
    needs: "commit withheld",
  },
  "never-commits-alone": {
    text: "A leader still needs a majority after it has waited for more than half of --patience.",
  },
  "commits-own-term": {
    text: "A leader commits by counting replicas only for entries from its current term (Figure 8).",
    scenario: "log-rules",
    needs: "commits-own-term",
  },
} as const satisfies Record<string, PaperRule>;
