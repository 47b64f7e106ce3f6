import { InvariantViolation, RaftLiteError } from "../errors.ts";
import { commitAtStart } from "../raft/start-commit.ts";
import type { LogIndex, RaftTrace, Work } from "../raft/types.ts";
import type { NodeRecorder, Opening } from "../replica/observe/recorder.ts";
import type { Clock } from "../replica/ports.ts";
import type { LogEntry } from "../storage/entry.ts";
import { blockStart, ContentHash } from "./content-hash.ts";
import { PendingProgress } from "./pending-progress.ts";
import type { Promised } from "./pending-writes.ts";
import { PendingWrites, promiseOf } from "./pending-writes.ts";
import type {
  ProgressRecord,
  RecordedConfiguration,
  RecordedEvent,
  RecordedState,
  Unnumbered,
  UnplacedFileHeader,
} from "./records.ts";
import { emptyState, RECORDING_FORMAT, RECORDING_VERSION, recordedConfiguration } from "./records.ts";
import { TermRuns } from "./term-runs.ts";

interface RecorderOptions {
  readonly clock: Clock;
  readonly release: string;
  /**
   * Called when records are queued. `urgent` is false if there are only progress records, which the writer may batch for a
   * while.
   */
  readonly onRecord: (urgent: boolean) => void;
}

/** At startup, at most this many bytes of the stored log are read to compute the hash of the log's last block. */
const openingBytes = 4 << 20;
/** A file's header lists at most this many of the newest term runs (ranges of entries with the same term). */
const recordedRuns = 64;
/** The most records in the queue. When the file writer is that far behind, the recorder pauses. */
const maxWaiting = 8192;

/**
 * Turns a node's activity into records, which the file writer collects periodically in the background. Records contain only
 * hashes of clients' data, never the data itself.
 *
 * Each turn of the node's loop is recorded in this order: events, removed entries, added entries, commit index. So the
 * verifier can check each record against the earlier ones alone: for example, a commit never precedes its entry.
 */
export class Recorder implements NodeRecorder {
  readonly #options: RecorderOptions;
  /** The identity with which the node was opened. */
  identity: Pick<Opening, "id" | "storeId" | "boot"> = { id: "", storeId: "", boot: 0 };
  #waiting: Unnumbered[] = [];
  /** Records are dropped until `resume`, because the writer failed or was too slow. */
  isPaused = false;
  dropped = 0;
  #news: "urgent" | "progress" | null = null;
  #hasStopped = false;

  /**
   * The node's state, for the header of the next file. Its `last`, `hash`, `runs` and `configuration` are not kept up to
   * date: `#open` takes them from the fields below.
   */
  readonly #state: { -readonly [Name in keyof RecordedState]: RecordedState[Name] } = { ...emptyState };
  #runs = new TermRuns([], 0);
  readonly #hash = new ContentHash();
  #configurations: RecordedConfiguration[] = [];
  #acknowledged: LogIndex = 0;
  readonly #progress = new PendingProgress(this.#hash);
  #writes = new PendingWrites();

  constructor(options: RecorderOptions) {
    this.#options = options;
  }

  // ---- methods that the file writer calls ----

  /** Removes and returns the queued records in order, up to the start of the next file. */
  take(): Unnumbered[] {
    this.#flush();
    const taken = this.#waiting;
    const next = taken.findIndex((record, at) => at > 0 && "format" in record);
    this.#waiting = next > 0 ? taken.splice(next) : [];
    return taken;
  }

  /** Whether queued records begin another file, because the node has restarted. */
  get hasNextFile(): boolean {
    return this.#waiting[0] !== undefined && "format" in this.#waiting[0];
  }

  /** Starts a new file. Call it right after `take`, so that all records made after `take` go into the new file. */
  rotate(): void {
    this.#open("rotated");
  }

  /**
   * Drops the queued records, and all new records until `resume`. `lost` counts records that the writer took but failed to
   * write.
   */
  pause(lost = 0): void {
    this.#flush();
    this.dropped += this.#waiting.length + lost;
    this.#waiting = [];
    this.isPaused = true;
  }

  /** Resumes recording in a new file. The file's first record holds the number of dropped records. */
  resume(): void {
    this.#flush();
    this.isPaused = false;
    this.#open("resumed");
    this.dropped = 0;
  }

  #open(event: UnplacedFileHeader["event"]): void {
    const { id, storeId, boot } = this.identity;
    this.#push({
      event,
      format: RECORDING_FORMAT,
      version: RECORDING_VERSION,
      release: this.#options.release,
      node: id,
      store: storeId,
      boot,
      dropped: this.dropped,
      state: {
        ...this.#state,
        last: this.#runs.last,
        hash: this.#hash.text,
        runs: this.#runs.newest(recordedRuns),
        configuration: this.#configurations.at(-1) ?? null,
      },
    });
  }

  #record(recorded: RecordedEvent): void {
    this.#flush();
    this.#push(recorded);
    this.#news = "urgent";
  }

  #flush(): void {
    const progress = this.#progress.take();
    if (progress !== null) this.#push(progress);
  }

  #push(record: UnplacedFileHeader | ProgressRecord | RecordedEvent): void {
    if (this.isPaused) {
      this.dropped++;
      return;
    }
    const { clock } = this.#options;
    const at = Math.round(clock.now() * 1000) / 1000;
    this.#waiting.push({ wall: clock.wallTime(), at, ...record });
    if (this.#waiting.length > maxWaiting) this.pause();
  }

  #moved(what: "durable" | "commit" | "applied", index: LogIndex): void {
    this.#state[what] = index;
    this.#progress.set(what, index);
    this.#progressed();
  }

  #progressed(): void {
    if (this.#progress.isFull) this.#flush();
    this.#news ??= "progress";
  }

  /**
   * Tells the file writer that records are queued. It runs only at the end of each `NodeRecorder` method, because the writer
   * may react by starting a new file, whose header must not capture a half-updated state.
   */
  #notify(): void {
    const news = this.#news;
    this.#news = null;
    if (news !== null) this.#options.onRecord(news === "urgent");
  }

  // ---- methods that the node calls ----

  opened(opening: Opening): void {
    const { id, storeId, boot, hardState, lastIndex, runs, applied, configurations } = opening;
    // Flush the previous incarnation's progress, and discard its pending writes, which will never complete.
    this.#flush();
    this.#writes = new PendingWrites();
    this.#acknowledged = 0;
    this.identity = { id, storeId, boot };
    const state = this.#state;
    state.term = hardState.term;
    state.durableTerm = hardState.term;
    state.vote = hardState.votedFor;
    state.leads = false;
    state.durable = lastIndex;
    state.commit = commitAtStart(opening);
    state.applied = applied;
    this.#runs = new TermRuns(
      runs.map(({ first, term }) => [first, term]),
      lastIndex,
    );
    this.#configurations = configurations.map(({ index, configuration }) =>
      recordedConfiguration(index, configuration),
    );
    this.#hashLastBlock(opening);
    this.#open("started");
    this.#news = "urgent";
    this.#notify();
  }

  #hashLastBlock(opening: Opening): void {
    const { lastIndex, start } = opening;
    if (lastIndex === 0) return;
    const first = blockStart(lastIndex);
    if (first <= start.index) {
      // Leave the hash unknown, because compaction may have removed the first entries of the log's last block.
      this.#hash.skipTo(lastIndex);
      return;
    }
    this.#hash.skipTo(first - 1);
    const entries = opening.read(first, lastIndex, openingBytes);
    if (entries.length <= lastIndex - first) this.#hash.skipTo(lastIndex);
    else for (const entry of entries) this.#hash.append(entry);
  }

  worked({ trace, send, sendAfter, persist }: Work, entries: readonly LogEntry[]): void {
    let commit = 0;
    let truncated = Number.POSITIVE_INFINITY;
    for (const event of trace) {
      if (event.type === "committed") commit = event.index;
      else if (event.type === "truncated") truncated = Math.min(truncated, event.from);
      else this.#recordTrace(event, entries);
    }
    for (const message of send) this.#recordPromise(promiseOf(message));
    // Record a truncation only if it removes recorded entries. Entries that were added and removed within one loop turn
    // never reached the recorder.
    if (truncated <= this.#runs.last) this.#truncate(truncated);
    if (entries.length > 0) this.#append(entries);
    if (persist !== null) this.#writes.add(persist.number, persist.hardState, entries);
    for (const message of sendAfter) {
      const promised = promiseOf(message);
      if (promised !== null && !this.#writes.promise(promised)) this.#recordPromise(promised);
    }
    if (commit > 0) this.#moved("commit", commit);
    this.#notify();
  }

  #recordTrace(trace: RaftTrace, entries: readonly LogEntry[]): void {
    switch (trace.type) {
      // Skip these events here. They are recorded later, from the log's state at the end of the loop turn.
      case "appended":
      case "configuration":
      case "committed":
      case "truncated":
        return;
      // Ignore this event, because it occurs only in Durable Objects, which have no recorder.
      case "gave-up":
        return;
      case "vote-granted":
        // Only pre-votes are recorded here. A real vote is recorded when its response is sent, so that the verifier can
        // check that the vote was durable by then.
        if (!trace.preVote) return;
        break;
      case "leader":
        this.#state.leads = true;
        this.#record({ event: "leader", term: trace.term, ...this.#electorate(entries) });
        return;
      case "term":
        this.#state.term = trace.term;
        this.#state.leads = false;
        break;
      case "follows":
      case "stepped-down":
        this.#state.leads = false;
        break;
      default:
        break;
    }
    const { type, ...rest } = trace;
    this.#record({ event: type, ...rest } as RecordedEvent);
  }

  /**
   * Returns the cluster id and voters of an election. For a cluster's first election they come from `entries`, because the
   * configuration is not in the log yet.
   */
  #electorate(entries: readonly LogEntry[]): Pick<RecordedConfiguration, "clusterId" | "voters"> {
    const bootstrap = entries.find(({ configuration }) => configuration !== undefined);
    const known =
      this.#configurations.at(-1) ??
      (bootstrap?.configuration && recordedConfiguration(bootstrap.index, bootstrap.configuration));
    return { clusterId: known?.clusterId ?? "", voters: known?.voters ?? [] };
  }

  #truncate(from: LogIndex): void {
    this.#record({ event: "truncated", from, last: this.#runs.last });
    this.#runs.truncate(from);
    this.#hash.truncate(from);
    this.#state.durable = Math.min(this.#state.durable, from - 1);
    this.#acknowledged = Math.min(this.#acknowledged, from - 1);
    this.#configurations = this.#configurations.filter(({ index }) => index < from);
    this.#writes.truncate(from);
  }

  #append(entries: readonly LogEntry[]): void {
    this.#progress.addEntries(entries);
    for (const { index, term, configuration } of entries) {
      this.#runs.append(term, index);
      if (configuration) this.#configurations.push(recordedConfiguration(index, configuration));
    }
    this.#progressed();
  }

  #recordPromise(promised: Promised | null): void {
    if (promised === null) return;
    if (typeof promised !== "number") {
      this.#record({ event: "vote-granted", ...promised, preVote: false });
    } else if (promised > this.#acknowledged) {
      this.#acknowledged = promised;
      this.#progress.set("acknowledged", promised);
      // Acknowledging entries that are not durable is a bug that the verifier must see, so end the progress record here. If
      // batching continued, a later durable index in the same record would make the acknowledgement look correct.
      if (promised > this.#state.durable) this.#flush();
      this.#progressed();
    }
  }

  durable(number: number): void {
    const done = this.#writes.complete(number);
    let { durable } = this.#state;
    for (const { hardState, first, last } of done) {
      if (hardState !== undefined) {
        this.#state.durableTerm = hardState.term;
        this.#state.vote = hardState.votedFor;
        this.#record({ event: "hard-state", term: hardState.term, vote: hardState.votedFor });
      }
      if (first > 0) durable = last;
    }
    // Cap the durable index below any entry that a pending write replaces, because the disk holds only that entry's old
    // version.
    durable = Math.min(durable, this.#writes.untouched);
    if (durable !== this.#state.durable) this.#moved("durable", durable);
    for (const { votes, acknowledged } of done) {
      for (const vote of votes) this.#recordPromise(vote);
      this.#recordPromise(acknowledged);
    }
    this.#notify();
  }

  applied(index: LogIndex): void {
    // Ignore replays: a state machine that stores nothing applies the log again after a restart.
    if (index <= this.#state.applied) return;
    this.#moved("applied", index);
    this.#notify();
  }

  served(readIndex: LogIndex, reads: number): void {
    this.#progress.addReads(readIndex, reads);
    this.#progressed();
    this.#notify();
  }

  stalled(): void {
    this.#record({ event: "stalled" });
    this.#notify();
  }

  stopped(): void {
    this.#hasStopped = true;
    this.#record({ event: "stopped" });
    this.#notify();
  }

  failed(error: unknown): void {
    // Ignore a failure after the node has stopped. It can come from a write that was still pending.
    if (this.#hasStopped) return;
    this.#record({ event: "failed", code: codeOf(error) });
    this.#notify();
  }
}

/** Returns a code for the error. The message is never recorded, because it may contain clients' data. */
function codeOf(error: unknown): string {
  if (error instanceof RaftLiteError) return error.code;
  if (error instanceof InvariantViolation) return error.rule;
  return error instanceof Error ? error.name : "unknown";
}
