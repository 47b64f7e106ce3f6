import type { Configuration, LogIndex } from "../raft/types.ts";
import { fieldsOf } from "../util/json.ts";
import type { Shaped } from "./shape.ts";
import {
  count,
  firstInvalidField,
  flag,
  hash,
  index,
  listOf,
  object,
  only,
  optional,
  orNull,
  pairOf,
  text,
  time,
} from "./shape.ts";

/**
 * The file format of recordings: one JSON record per line (docs/internals/recording-format.md). Old files must stay
 * readable, so adding an event or changing a field's meaning needs a new version. In every version, a file's first line has
 * `format` and `version`, and each line ends with a checksum.
 */

export const RECORDING_FORMAT = "raft-lite-recording";
export const RECORDING_VERSION = 1;

/** A run of consecutive entries with the same term. It extends from `first` to the next run or to the end of the log. */
export type RecordedRun = readonly [first: LogIndex, term: number];

/** Validates a list of term runs: both the first index and the term must increase from each run to the next. */
const runs = listOf(pairOf(index, index), (all) => {
  return all.every(([first, term], at) => {
    const before = all[at - 1];
    return before === undefined || (first > before[0] && term > before[1]);
  });
});

/** A limit above any real cluster's size. It bounds the cost of checking every commit against every voter. */
const maxVoters = 1024;

/** A member's node id and store id, or null for an unclaimed voter slot. */
export type RecordedVoter = readonly [id: string, storeId: string] | null;
const voters = listOf(orNull(pairOf(text, text)), (all) => all.length <= maxVoters);

const configuration = { index, clusterId: text, voters };
export type RecordedConfiguration = Shaped<typeof configuration>;

/** The node's state at the front of a file, so that the file can be checked without those before it. */
const state = {
  /** The current term, which may not be durable yet. */
  term: count,
  /** Whether the node is the leader of `term`. */
  leads: flag,
  /** The durable term. `vote` is durable too. */
  durableTerm: count,
  vote: orNull(text),
  last: count,
  /** The hash of the entries from the start of the last block on (content-hash.ts); null: not known. */
  hash: orNull(hash),
  /** The newest term runs (ranges of entries with the same term), oldest first. The terms of earlier entries are not recorded. */
  runs,
  durable: count,
  commit: count,
  applied: count,
  /** The newest configuration in the log. */
  configuration: orNull(object(configuration)),
};
export type RecordedState = Shaped<typeof state>;

/** The first record of every file. */
const fileHeader = {
  format: only(RECORDING_FORMAT),
  version: only(RECORDING_VERSION),
  /** The Raft Lite version that wrote the file. */
  release: text,
  node: text,
  store: text,
  boot: index,
  /** Number of this file, from 1. */
  segment: index,
  /** The checksum of the previous file's last complete record, or null if there is no such record. */
  after: orNull(hash),
  /** How many records were lost since the record before. */
  dropped: count,
  state: object(state),
};
export interface FileHeader extends Shaped<typeof fileHeader> {
  /**
   * Why the file was begun. `started`: the node started. `rotated`: the previous file was full. `resumed`: recording resumed
   * after records were lost.
   */
  readonly event: "started" | "rotated" | "resumed";
}

/** A file's header record, before its file number and the previous file's checksum are filled in. */
export type UnplacedFileHeader = Omit<FileHeader, "segment" | "after">;

/**
 * A progress record holds the changes since the previous record, and omits unchanged fields. The changes apply in this
 * order: entries were added, became durable, were acknowledged, committed and applied, and reads were answered.
 */
const progress = {
  /** The first and last index of the entries that were appended to the Raft log since the previous record. */
  first: optional(index),
  last: optional(index),
  /** The terms of the newly appended log entries. */
  runs: optional(runs),
  /** The content hash (content-hash.ts) of each block of log entries that the newly appended entries complete; null if unknown. */
  blocks: optional(listOf(orNull(hash))),
  /** The log's content hash (content-hash.ts) at index `last`. */
  hash: optional(orNull(hash)),
  /** The configurations among the newly appended log entries. */
  configurations: optional(listOf(object(configuration))),
  durable: optional(count),
  /** The highest index that the node has acknowledged to a leader as durable and matching the leader's log. */
  acknowledged: optional(count),
  commit: optional(index),
  applied: optional(index),
  /** How many reads were answered. */
  reads: optional(count),
  /** The highest read index of the answered reads. */
  readIndex: optional(count),
};
export interface ProgressRecord extends Shaped<typeof progress> {
  readonly event: "progress";
}

const campaign = { term: index, cause: text };
const vote = { term: index, to: text, preVote: flag };

/** The shapes of all other events. */
const otherEvents = {
  /** The node has entered a later term, which is not durable yet. */
  term: { term: index },
  /** Term and vote have become durable. */
  "hard-state": { term: index, vote: orNull(text) },
  "pre-candidate": campaign,
  candidate: campaign,
  /** A vote or a pre-vote was sent to `to`. */
  "vote-granted": vote,
  "vote-refused": { ...vote, reason: text },
  "vote-received": { term: index, from: text, preVote: flag },
  /** The node has become leader. `voters` are the voters in that election. */
  leader: { term: index, clusterId: text, voters },
  follows: { term: index, leader: text },
  "stepped-down": campaign,
  /** The entries `from` to `last` were removed. */
  truncated: { from: index, last: index },
  "transfer-started": { to: text },
  "transfer-aborted": { to: text },
  "peer-lost": { peer: text },
  "late-wake": { lateMs: time },
  quiet: { term: index, leader: text },
  awake: { term: index },
  stalled: {},
  stopped: {},
  failed: { code: text },
};
type RecordedEvents = typeof otherEvents;
export type RecordedEvent = {
  [Event in keyof RecordedEvents]: { readonly event: Event } & Shaped<RecordedEvents[Event]>;
}[keyof RecordedEvents];

/** `wall`: milliseconds since the epoch. `at`: milliseconds by a clock that never goes back. */
const stamp = { wall: time, at: time };

/** A record before it is numbered. */
export type Unnumbered = Shaped<typeof stamp> & (UnplacedFileHeader | ProgressRecord | RecordedEvent);

/** A record as it is read. `seq` rises by one from record to record, over all files of a node. */
export type FlightRecord = Shaped<typeof stamp> & { readonly seq: number } & (
    | FileHeader
    | ProgressRecord
    | RecordedEvent
  );

export function isFileHeader(record: FlightRecord): record is FlightRecord & FileHeader {
  return record.event === "started" || record.event === "rotated" || record.event === "resumed";
}

const shapes = new Map(
  Object.entries({ started: fileHeader, rotated: fileHeader, resumed: fileHeader, progress, ...otherEvents }),
);

/**
 * Returns why a parsed line is not a valid record, or null if it is valid. A correct checksum is not enough, because other
 * software may have written the line.
 */
export function recordProblem(value: unknown): string | null {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return "not a JSON object";
  const record = fieldsOf(value);
  const { event } = record;
  const shape = shapes.get(event as string);
  if (shape === undefined) {
    // Keep the message short: show at most 80 characters of a string, and only the type of any other value, which may be
    // huge.
    const shown = typeof event === "string" ? JSON.stringify(event.slice(0, 80)) : typeof event;
    return `event ${shown} is unknown to this version`;
  }
  const wrong = firstInvalidField(record, { seq: count, ...stamp, ...shape });
  if (wrong !== null) return `field "${wrong}" is missing or invalid`;
  if (event === "progress" && !entriesAreWhole(value as ProgressRecord))
    return "the fields for the appended entries are incomplete";
  return null;
}

/** Whether `first`, `last` and `runs` are all absent, or all present and consistent. */
function entriesAreWhole({ first, last, runs: terms }: ProgressRecord): boolean {
  if (first === undefined) return last === undefined && terms === undefined;
  return last !== undefined && last >= first && terms?.[0]?.[0] === first;
}

/**
 * If `value` is a file header with a format version that this release cannot read, returns that version. Otherwise returns
 * null.
 */
export function foreignVersion(value: unknown): number | null {
  const { format, version } = fieldsOf(value);
  const isForeign = format === RECORDING_FORMAT && version !== RECORDING_VERSION;
  return isForeign && typeof version === "number" ? version : null;
}

export const emptyState: RecordedState = {
  term: 0,
  leads: false,
  durableTerm: 0,
  vote: null,
  last: 0,
  hash: null,
  runs: [],
  durable: 0,
  commit: 0,
  applied: 0,
  configuration: null,
};

export function recordedConfiguration(
  at: LogIndex,
  { clusterId, slots }: Configuration,
): RecordedConfiguration {
  const all = slots.map((slot) => (slot.id === null ? null : ([slot.id, slot.storeId] as const)));
  return { index: at, clusterId, voters: all };
}

/** Returns the size of a majority. Unclaimed voter slots (null) count only during the cluster's bootstrap. */
export function quorumOf(voters: readonly RecordedVoter[], isBootstrap: boolean): number {
  return Math.floor(voters.filter((voter) => isBootstrap || voter !== null).length / 2) + 1;
}

/** Returns a voter's name for use in messages. */
export function nameOf(voter: RecordedVoter): string {
  return voter === null ? "an unclaimed voter slot" : voter[0];
}
