import { verifyRecordings } from "../../../shared/recording/verify.ts";
import type { Recordings } from "../../../sim/checkers/recordings.ts";
import { hasIdlePeriods } from "../../../sim/faults/idle-periods.ts";
import { repeatsCalls } from "../../../sim/faults/repeated-calls.ts";
import type { InvariantName } from "../../../sim/invariants/violation.ts";
import type { runScenario, runSeed, SeedResult } from "../../../sim/run-seed.ts";
import { asksLeader } from "../../../sim/workloads/client-loop.ts";

/** The simulator of this tree, or of a mutant's copy. */
export interface Simulator {
  readonly runSeed: typeof runSeed;
  readonly runScenario: typeof runScenario;
  readonly Recordings: typeof Recordings;
}

/** A behaviour that only some seeds reproduce. seeds.json names one such seed for each case. */
export interface PinnedCase {
  readonly name: string;
  /** The name of a patch in test/verification/mutants, or null for the unmodified sources. */
  readonly mutant: string | null;
  /** Only these seeds are run, and count in a search. Default: all. */
  readonly canShow?: (seed: number) => boolean;
  /**
   * Whether the seed reproduces the case. Throws if it reveals a bug in the unmodified sources, so that such a seed is not
   * replaced.
   */
  isShownBy(seed: number, simulator: Simulator): Promise<boolean>;
}

const PLAIN = { memberChanges: false, locks: false, space: false, objects: false };
const MEMBERS = { memberChanges: true, locks: false, space: false, objects: false };
const LOCKS = { memberChanges: false, locks: true, space: false, objects: false };
const OBJECTS = { ...PLAIN, objects: true, group: false };
const LOCKS_ON_OBJECTS = { ...OBJECTS, locks: true };
/** With fewer faults a cluster quiesces more often, so a search takes fewer seeds. */
const QUIET = { ...PLAIN, faultRate: 0.3 };

/**
 * Mutants, each with the only invariant that checks it. That invariant names the harm to the cluster, not the mutation: a node
 * that fails an assertion is restarted, and the run goes on.
 */
type Mutants = readonly (readonly [mutant: string, invariant: InvariantName])[];

const MUTANTS: Mutants = [
  ["core-vote-before-durability", "election-safety"],
  ["core-old-term-commit", "leader-completeness"],
  ["core-ack-before-durability", "committed-on-quorum"],
  ["core-truncation-without-conflict", "committed-never-changes"],
  ["node-forward-applied-twice", "at-most-once"],
  ["node-outcome-guessed", "none-means-none"],
  ["node-pipelined-never-arrived", "none-means-none"],
  ["node-floor-of-this-call", "floor-is-kept"],
  ["core-read-unconfirmed", "linearizability"],
  ["core-read-before-first-commit", "linearizability"],
  ["http-read-stale-by-default", "linearizability"],
  ["http-watch-passes-over-change", "answers-follow-log"],
  ["http-stale-read-denies-log", "answers-follow-log"],
  ["node-wiped-disk-heard", "refused-directory-stays-out"],
  ["core-command-before-bootstrap", "node-does-not-fail"],
  ["store-batch-wakes-first-key", "answers-follow-log"],
  ["store-prefix-deletion-unseen", "answers-follow-log"],
  ["store-deletion-forgotten", "answers-follow-log"],
  ["storage-removal-by-index", "values-are-kept"],
  ["store-removal-before-table", "values-are-kept"],
  ["node-removal-before-flush", "removed-was-applied"],
  ["node-snapshot-before-sync", "acknowledgement-is-durable"],
  ["node-snapshot-without-sessions", "replicas-agree"],
];

const MUTANTS_OF_QUIESCENCE: Mutants = [
  ["core-quiesced-read-from-memory", "linearizability"],
  ["core-wake-up-lost", "liveness"],
  ["core-quiesced-before-committed", "silence"],
];

const MUTANTS_OF_MEMBERS: Mutants = [
  ["core-learner-counts", "committed-on-quorum"],
  ["core-member-swapped", "one-change-at-a-time"],
  ["core-reused-id-keeps-vote", "one-change-at-a-time"],
  ["node-reused-id-keeps-commands", "acknowledged-took-effect"],
];

const MUTANTS_OF_LOCKS: Mutants = [
  ["node-expiry-by-local-clock", "ttl-is-kept"],
  ["node-expiry-by-time-of-day", "ttl-is-kept"],
  ["node-renewal-by-deposed-leader", "ttl-is-kept"],
  ["node-timers-not-taken-over", "timers-end"],
  ["store-snapshot-forgets-sessions", "state-machine-safety"],
  ["store-lock-delay-skipped", "lock-delay-is-kept"],
];

const MUTANTS_OF_SPACE: Mutants = [
  ["store-deletion-not-released", "space-follows-data"],
  ["store-batch-not-trimmed", "space-follows-data"],
  ["node-log-kept-for-absent", "space-follows-data"],
  ["node-snapshot-against-quota", "liveness"],
];

const MUTANTS_OF_GROUPS: Mutants = [
  ["groups-blank-members-answer-deletion", "none-means-none"],
  ["groups-refusal-of-one-member-final", "none-means-none"],
  ["groups-call-dated-by-worker", "liveness"],
];

const MUTANTS_OF_OBJECTS: Mutants = [
  ["object-inherited-log-not-awaited", "node-does-not-fail"],
  ["object-throw-not-undone", "linearizability"],
  ["object-alarm-only-when-applied", "alarms-ring"],
  ["object-alarm-early", "no-early-alarm"],
];

const MUTANTS_OF_EXPIRY: Mutants = [
  ["store-expiry-deletes-newer-put", "only-due-keys-expire"],
  ["store-expiry-lost-in-snapshot", "keys-expire"],
  ["node-ttl-by-log-time", "ttl-follows-clock"],
];

const MUTANTS_OF_CHANGES: Mutants = [
  ["store-changes-miss-prefix-deletion", "mirror-equals-list"],
  ["store-changes-miss-tombstone", "mirror-equals-list"],
];

const MUTANTS_OF_GRAY_FAULTS: Mutants = [
  ["node-blocked-leader-stays", "healthy-majority-commits"],
  ["node-uncallable-leader-stays", "healthy-majority-commits"],
];

/** Mutants that are checked only on what the nodes recorded, each by one rule. */
const RECORDED_MUTANTS = [
  ["core-second-vote-unguarded", "one-vote-per-term"],
  ["core-vote-before-durability", "vote-is-durable"],
  ["core-own-vote-before-durability", "vote-is-durable"],
  ["core-pre-vote-counts-as-vote", "elected-by-majority"],
  ["core-ack-before-durability", "acknowledgement-is-durable"],
  ["core-truncation-without-conflict", "committed-never-changes"],
  ["core-log-not-compared", "leader-completeness"],
  ["core-previous-not-compared", "log-matching"],
  ["core-old-term-commit", "own-term-commit"],
  ["core-own-match-before-durability", "state-machine-safety"],
] as const;

/** Faults of whole data directories, which few seeds have. */
const DIRECTORY_FAULTS = [
  "lost disks, while founding",
  "lost disks, later",
  "fault: wiped disk, while founding",
  "fault: wiped disk, later",
  "fault: restored copy, later",
  "fault: restored copy, after a power failure",
  "fault: clone, later",
];

function occurred({ counts }: SeedResult, event: string): boolean {
  return counts.some(([what, times]) => what.startsWith(event) && times > 0);
}

function passed(result: SeedResult): SeedResult {
  if (result.failure !== null) throw new Error(`seed ${result.seed} fails: ${result.failure.message}`);
  return result;
}

/** `event`: what must have occurred in the run. */
function breaks(mutant: string, invariant: InvariantName, options: typeof PLAIN, event?: string): PinnedCase {
  return {
    name: `${mutant} breaks ${invariant}${event === undefined ? "" : ` with ${event}`}`,
    mutant,
    async isShownBy(seed, { runSeed }) {
      const result = await runSeed(seed, { ...options, watched: [invariant] });
      return result.failure?.invariant === invariant && (event === undefined || occurred(result, event));
    },
  };
}

function breaksWithQuota(mutant: string, invariant: InvariantName): PinnedCase {
  return {
    name: `${mutant} breaks ${invariant}`,
    mutant,
    isShownBy: async (seed, { runScenario }) =>
      (await runScenario("space", seed)).failure?.invariant === invariant,
  };
}

function breaksExpiry(mutant: string, invariant: InvariantName): PinnedCase {
  return {
    name: `${mutant} breaks ${invariant}`,
    mutant,
    isShownBy: async (seed, { runScenario }) =>
      (await runScenario("expiry", seed, { watched: [invariant] })).failure?.invariant === invariant,
  };
}

function breaksMirror(mutant: string, invariant: InvariantName): PinnedCase {
  return {
    name: `${mutant} breaks ${invariant}`,
    mutant,
    isShownBy: async (seed, { runScenario }) =>
      (await runScenario("changes", seed, { watched: [invariant] })).failure?.invariant === invariant,
  };
}

function breaksWithGrayFaults(mutant: string, invariant: InvariantName): PinnedCase {
  return {
    name: `${mutant} breaks ${invariant}`,
    mutant,
    isShownBy: async (seed, { runScenario }) =>
      (await runScenario("gray", seed)).failure?.invariant === invariant,
  };
}

function breaksObject(mutant: string, invariant: InvariantName): PinnedCase {
  return {
    name: `${mutant} breaks ${invariant}`,
    mutant,
    isShownBy: async (seed, { runScenario }) =>
      (await runScenario("object", seed, { watched: [invariant] })).failure?.invariant === invariant,
  };
}

function breaksInGroup(mutant: string, invariant: InvariantName): PinnedCase {
  return {
    name: `${mutant} breaks ${invariant}`,
    mutant,
    isShownBy: async (seed, { runScenario }) =>
      (await runScenario("group", seed)).failure?.invariant === invariant,
  };
}

function isRefused(mutant: string, rule: string, options = PLAIN, event?: string): PinnedCase {
  return {
    name: `the recordings of ${mutant} are refused by ${rule}${event === undefined ? "" : ` with ${event}`}`,
    mutant,
    async isShownBy(seed, { runSeed, Recordings }) {
      const recordings = new Recordings(seed);
      const result = await runSeed(seed, { ...options, watched: [], recordings });
      if (event !== undefined && !occurred(result, event)) return false;
      const { findings } = await verifyRecordings(recordings.files());
      const finding = findings.find((one) => one.rule === rule);
      return finding?.records.every(({ text }) => "event" in JSON.parse(text)) ?? false;
    },
  };
}

function holdsWith(event: string): PinnedCase {
  return {
    name: `all holds with ${event}`,
    mutant: null,
    isShownBy: async (seed, { runSeed }) => occurred(passed(await runSeed(seed, PLAIN)), event),
  };
}

const REPLACED_MEMBERS: PinnedCase = {
  name: "all holds while members are replaced, and the recordings are accepted",
  mutant: null,
  async isShownBy(seed, { runSeed, Recordings }) {
    const recordings = new Recordings(seed);
    const result = passed(await runSeed(seed, { ...MEMBERS, recordings }));
    const [finding] = (await verifyRecordings(recordings.files())).findings;
    if (finding !== undefined)
      throw new Error(`the recordings of seed ${seed} are refused by ${finding.rule}`);
    return occurred(result, "members: replaced") && occurred(result, "members: told of their removal");
  },
};

const REUSED_ID: PinnedCase = {
  name: "the recordings of a reused id are accepted, and those of the earlier member are missed",
  mutant: null,
  async isShownBy(seed, { runSeed, Recordings }) {
    const recordings = new Recordings(seed);
    const result = passed(await runSeed(seed, { ...MEMBERS, recordings }));
    if (!occurred(result, "members: reused an id, for a voter")) return false;
    const files = recordings.files();
    const [finding] = (await verifyRecordings(files)).findings;
    if (finding !== undefined)
      throw new Error(`the recordings of seed ${seed} are refused by ${finding.rule}`);
    const earlier = files.find((one) =>
      files.some(({ node, store }) => node === one.node && store !== one.store),
    );
    const { accepted, gaps } = await verifyRecordings(files.filter(({ store }) => store !== earlier?.store));
    return (
      accepted &&
      gaps.some(({ message }) => message.includes(`no recording found for ${earlier?.node} with store`))
    );
  },
};

/** Too rare for a search, so its seed is never replaced. quiesced-without-leader.test.ts has the same case without a seed. */
const LOST_FIRST_LEADER: PinnedCase = {
  name: "all holds with the seed in which objects lost their founder and woke each other",
  mutant: null,
  async isShownBy(seed, { runSeed }) {
    passed(await runSeed(seed));
    return true;
  },
};

/** Too rare for a search, so its seed is never replaced. */
const WIPED_JOIN_ADDRESS: PinnedCase = {
  ...LOST_FIRST_LEADER,
  name: "all holds with the seed in which an object had joined through a member of the wiped majority",
};

/** Too rare for a search. member-addresses.test.ts covers the same cause without a seed. */
const ANSWER_AT_OLD_ADDRESS: PinnedCase = {
  ...LOST_FIRST_LEADER,
  name: "all holds with the seed in which a leader moved and answered once more at its old address",
};

/**
 * Too rare for a search. It fails if the simulated operator mistakes the abandoned bootstrap entry for an entry of the
 * cluster. competing-bootstraps.test.ts tests the remedies.
 */
const ABANDONED_BOOTSTRAP: PinnedCase = {
  ...LOST_FIRST_LEADER,
  name: "all holds with the seed in which a founder had only the entry of an abandoned founding",
};

/** Too rare for a search. It fails if awake nodes are still evicted after the faults (sim/faults/idle-periods.ts). */
const LATE_BOOTSTRAP: PinnedCase = {
  ...LOST_FIRST_LEADER,
  name: "all holds with the seed in which objects found their cluster only after the faults",
};

/**
 * Too rare for a search. It fails if a quiesced node is evicted while another still calls it (sim/faults/idle-periods.ts).
 */
const INITIAL_MEMBERS_IN_TURN: PinnedCase = {
  name: "all holds with the seed in which two objects without a cluster restarted each other",
  mutant: null,
  async isShownBy(seed, { runScenario }) {
    passed(await runScenario("expiry", seed));
    return true;
  },
};

/** Too rare for a search. It fails if partitions are not healed for the clone (sim/faults/refused-directory.ts). */
const CLONE_WHILE_IDLE: PinnedCase = {
  ...LOST_FIRST_LEADER,
  name: "all holds with the seed in which a long lull cut a clone off from all peers",
};

/** Too rare for a search. It fails if the sessions must expire before the delayed alarm fires (sim/checkers/recovery.ts). */
const DELAYED_ALARM: PinnedCase = {
  ...LOST_FIRST_LEADER,
  name: "all holds with the seed in which a clock step delayed an object's alarm",
};

/** Too rare for a search. It fails if the member never probes the leader's announced address (move-evidence.ts). */
const OLD_ADDRESS_IN_LOG: PinnedCase = {
  ...LOST_FIRST_LEADER,
  name: "all holds with the seed in which a new member's log had the leader's old address",
};

export const CASES: readonly PinnedCase[] = [
  ...MUTANTS.map(([mutant, invariant]) => breaks(mutant, invariant, PLAIN)),
  { ...breaks("node-refusal-by-later-run", "none-means-none", PLAIN), canShow: repeatsCalls },
  { ...breaks("core-spare-counts", "committed-on-quorum", PLAIN), canShow: asksLeader },
  { ...breaks("core-spare-counts", "committed-on-quorum", OBJECTS, "objects: resumed"), canShow: asksLeader },
  ...["fault: clone", "fault: restored copy"].map((event) =>
    breaks("node-older-copy-heard", "refused-directory-stays-out", PLAIN, event),
  ),
  breaks(
    "node-fingerprints-not-compared",
    "replicas-agree",
    { ...PLAIN, objects: true },
    "objects: set back",
  ),
  ...MUTANTS_OF_QUIESCENCE.map(([mutant, invariant]) => ({
    ...breaks(mutant, invariant, QUIET),
    canShow: hasIdlePeriods,
  })),
  ...MUTANTS_OF_MEMBERS.map(([mutant, invariant]) => breaks(mutant, invariant, MEMBERS)),
  ...MUTANTS_OF_LOCKS.map(([mutant, invariant]) => breaks(mutant, invariant, LOCKS)),
  breaks("storage-same-rounds-at-every-start", "round-is-fresh", OBJECTS),
  breaks("worker-clock-follows-steps", "ttl-is-kept", LOCKS_ON_OBJECTS),
  ...MUTANTS_OF_SPACE.map(([mutant, invariant]) => breaksWithQuota(mutant, invariant)),
  ...MUTANTS_OF_GROUPS.map(([mutant, invariant]) => breaksInGroup(mutant, invariant)),
  ...MUTANTS_OF_OBJECTS.map(([mutant, invariant]) => breaksObject(mutant, invariant)),
  ...MUTANTS_OF_EXPIRY.map(([mutant, invariant]) => breaksExpiry(mutant, invariant)),
  ...MUTANTS_OF_CHANGES.map(([mutant, invariant]) => breaksMirror(mutant, invariant)),
  ...MUTANTS_OF_GRAY_FAULTS.map(([mutant, invariant]) => breaksWithGrayFaults(mutant, invariant)),
  ...RECORDED_MUTANTS.map(([mutant, rule]) => isRefused(mutant, rule)),
  isRefused("core-vote-before-durability", "vote-is-durable", MEMBERS, "members: reused an id"),
  ...DIRECTORY_FAULTS.map(holdsWith),
  REPLACED_MEMBERS,
  REUSED_ID,
  LOST_FIRST_LEADER,
  WIPED_JOIN_ADDRESS,
  LATE_BOOTSTRAP,
  INITIAL_MEMBERS_IN_TURN,
  CLONE_WHILE_IDLE,
  ANSWER_AT_OLD_ADDRESS,
  ABANDONED_BOOTSTRAP,
  DELAYED_ALARM,
  OLD_ADDRESS_IN_LOG,
];
