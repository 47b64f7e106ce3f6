import type { Configuration, Learner } from "../../../shared/raft/types.ts";
import { configurationOf } from "../../shared/raft/support/settings.ts";
import type { Bounds, Hibernation } from "./bounds.ts";
import type { MemberRequest, Opening } from "./local.ts";

/** The scopes that the model checker explores. Each scope explores one aspect in depth. */

const plain: Opening = { term: 1, votedFor: null, log: [1] };
const still: Bounds = {
  openings: [plain, plain, plain],
  campaigns: 2,
  proposals: 0,
  crashes: 0,
  duplicates: 0,
  heartbeats: 0,
  transfers: 0,
  preVotes: false,
  linkCapacity: 1,
};
/** Figure 8 before step (c): A and C each led and wrote an entry that no other node has. */
const figure8: Bounds["openings"] = [
  { term: 3, votedFor: null, log: [1, 2] },
  { term: 3, votedFor: "C", log: [1] },
  { term: 3, votedFor: "C", log: [1, 3] },
];
/** Logs that differ in length and terms, as after several leaders. */
const torn: Bounds["openings"] = [
  { term: 4, votedFor: null, log: [1, 2, 2] },
  { term: 4, votedFor: null, log: [1, 3] },
  { term: 4, votedFor: null, log: [1, 2, 4] },
];

const d: Learner = { id: "D", storeId: "store-D", address: "http://D" };
const voters = (all: string): Configuration => ({ ...configurationOf([...all]), level: 2 });
const under = (configuration: Configuration): Opening => ({ ...plain, configurations: { 1: configuration } });
const removal = (id: string): MemberRequest[] => [
  { type: "remove", id },
  { type: "remove", id },
];
const ofThree = under(voters("ABC"));
const ofFour = under(voters("ABCD"));
const replacing = under({ ...voters("ABC"), learners: [{ ...d, replaces: "B" }] });

/** D joins with an empty log, and is promoted to voter at a heartbeat. */
const addition: Bounds = {
  ...still,
  openings: [ofThree, ofThree, ofThree, { term: 0, votedFor: null, log: [] }],
  requests: [{ type: "join", learner: d }],
  cuts: ["AB"],
  heartbeats: 1,
  candidates: [["A"], ["B"]],
};
/** D is a learner that is to replace B. It takes three heartbeats: the promotion, the roll call, the removal. */
const replacement: Bounds = {
  ...still,
  openings: [replacing, replacing, replacing, replacing],
  cuts: ["AB"],
  heartbeats: 3,
  candidates: [["A"], ["B"]],
};
/** The erratum of thesis 4.1: A led and removed D by an entry that only A has. The next leader is to remove A. */
const rivalRemovals: Bounds = {
  ...still,
  openings: [
    { ...plain, term: 2, log: [1, 1], configurations: { 1: voters("ABCD"), 2: voters("ABC") } },
    ofFour,
    ofFour,
    ofFour,
  ],
  requests: removal("A"),
  cuts: ["AB", "AD"],
  candidates: [["B"], ["A"]],
};

/** A led term 1, and all have been evicted since. */
const asleep: Opening = { ...plain, votedFor: "A", leader: "A" };
const withLearner: Opening = {
  ...asleep,
  configurations: { 1: { ...voters("ABC"), learners: [{ ...d, stays: true }] } },
};
const ofFive: Opening = { ...asleep, configurations: { 1: voters("ABCDE") } };

function hibernating(bounds: Partial<Bounds>, hibernation: Partial<Hibernation> = {}): Bounds {
  return {
    ...still,
    openings: [asleep, asleep, asleep],
    campaigns: 0,
    crashes: 1,
    ...bounds,
    hibernation: { restarts: ["A"], runsOn: false, readers: [], ...hibernation },
  };
}

/** A is deposed by B, and may not learn of it. */
const deposed = { campaigns: 1, candidates: [["B"]], cuts: ["AB"] } as const;

const hibernationScopes = {
  "a resumed leader": hibernating({ proposals: 2 }),
  "a restart among rivals": hibernating({
    openings: still.openings,
    campaigns: 2,
    candidates: [["A"], ["B"]],
  }),
  "a replaced leader": hibernating({ proposals: 2 }, { runsOn: true }),
  "a leader replaced twice": hibernating({ crashes: 2, proposals: 2, cuts: ["AB"] }, { runsOn: true }),
  "a replaced leader and a rival": hibernating({ ...deposed, proposals: 2 }, { runsOn: true }),
  "late answers to a replaced leader": hibernating(
    { ...deposed, linkCapacity: 2 },
    { runsOn: true, readers: [["A"]] },
  ),
  "a replaced candidate": hibernating(
    { openings: still.openings, campaigns: 2, candidates: [["A"], ["A", "B"]], cuts: ["AB"] },
    { runsOn: true },
  ),
  "reads at a resumed leader": hibernating({ ...deposed, heartbeats: 1 }, { readers: [["A", "C"]] }),
  "reads at a replaced leader": hibernating(
    { proposals: 1, cuts: ["AB"] },
    {
      runsOn: true,
      readers: [
        ["A", "C"],
        ["A", "C"],
      ],
    },
  ),
  "reads at a replaced follower": hibernating(deposed, {
    restarts: ["C"],
    runsOn: true,
    readers: [["A", "C"]],
  }),
  "a resumed leader, a rival and reads": hibernating(
    { campaigns: 1, candidates: [["B"]] },
    { readers: [["A", "B", "C"]] },
  ),
  "any node replaced, and reads": hibernating(
    { ...deposed, proposals: 1 },
    { restarts: ["A", "B", "C"], runsOn: true, readers: [["A", "B", "C"]] },
  ),
  "reads at a learner": hibernating(
    {
      ...deposed,
      openings: [withLearner, withLearner, withLearner, withLearner],
      crashes: 0,
      cuts: ["AB", "BD"],
    },
    { readers: [["D"]] },
  ),
  "reads among five": hibernating(
    { ...deposed, openings: [ofFive, ofFive, ofFive, ofFive, ofFive], crashes: 0, cuts: ["AB", "AD", "BE"] },
    { readers: [["E"]] },
  ),
} satisfies Record<string, Bounds>;

/** The scopes of the slow tests. Together they take a minute. */
export const scopes = {
  elections: { ...still, campaigns: 4 },
  "elections with pre-votes": { ...still, campaigns: 3, preVotes: true },
  "messages twice and late": { ...still, campaigns: 1, proposals: 2, duplicates: 1, linkCapacity: 2 },
  "two crashes": { ...still, crashes: 2 },
  "a crash among writes": { ...still, crashes: 1, proposals: 1 },
  replication: { ...still, proposals: 1, heartbeats: 1 },
  "hand-overs": { ...still, campaigns: 1, transfers: 2, proposals: 1 },
  "figure 8": { ...still, openings: figure8, campaigns: 3 },
  "torn logs": { ...still, openings: torn, proposals: 1 },
  "an addition": addition,
  "a promotion": { ...replacement, heartbeats: 1, cuts: ["AC", "BD"] },
  "a replacement": replacement,
  "rival removals": rivalRemovals,
  ...hibernationScopes,
} satisfies Record<string, Bounds>;

/** Run manually: they need much time and memory. */
export const longScopes = {
  "three candidacies and a crash": { ...still, campaigns: 3, crashes: 1 },
  "more replication": { ...still, proposals: 2, heartbeats: 1 },
  "figure 8 and a crash": { ...still, openings: figure8, crashes: 1 },
  "an addition without a cut": { ...addition, campaigns: 1, cuts: [] },
  "a promotion and any candidate": { ...replacement, heartbeats: 1, candidates: [["A"]] },
  "a promotion and a crash": { ...replacement, heartbeats: 1, crashes: 1 },
  "a replaced candidate without a cut": hibernating(
    { openings: still.openings, campaigns: 2, candidates: [["A"], ["A", "B"]] },
    { runsOn: true },
  ),
  "five candidacies": { ...still, campaigns: 5 },
  "pre-votes and a crash": { ...still, preVotes: true, crashes: 1 },
  "hand-overs and a crash": { ...still, transfers: 1, crashes: 1 },
  "torn logs and a crash": { ...still, openings: torn, crashes: 1 },
  "an overtaken write": { ...still, openings: figure8, crashes: 1, heartbeats: 1 },
  "three candidacies, a crash, a command": {
    ...still,
    campaigns: 3,
    crashes: 1,
    proposals: 1,
    maxStates: 20_000_000,
  },
} satisfies Record<string, Bounds>;
