import { CLUSTER_VERSION_WITH_CHANGES } from "../../raft/cluster-version.ts";
import type { LogIndex, NodeId, Term } from "../../raft/types.ts";
import type { Appended, PolicyContext, PolicyPeers } from "../../replica/writes/admission-policy.ts";
import { AdmissionPolicy, NOT_READY } from "../../replica/writes/admission-policy.ts";
import { DELETION_SCHEMA } from "../../storage/deletion.ts";
import type { Payload } from "../../storage/entry.ts";
import { callOf } from "../../storage/entry.ts";
import type { CommandRunner, EntryPlace, PreparedChange } from "./command-runner.ts";
import { IMPORT_SCHEMA } from "./command-runner.ts";

export interface LoggedChange {
  readonly index: LogIndex;
  /** The entry's timestamp, or 0 if it is unknown. */
  readonly time: number;
}

/** The limit on the in-memory state in a Durable Object, because the platform terminates an isolate at 128 MB. */
const MAX_ISOLATE_STATE_BYTES = 100_000_000;

/**
 * Runs a command's handler, and appends the change that it makes. Raft commits an entry only together with all earlier
 * entries, so a change is always applied to the state that it was computed from.
 */
export class ObjectPolicy extends AdmissionPolicy {
  readonly runsHandlers = true;
  readonly runner: CommandRunner;
  /**
   * The index that must be applied before command handlers may run. A handler needs the state as of the log's end. The
   * runner knows the effect of the changes that it computed itself, but must wait for any other entry: one from before this
   * leadership, a deletion, or a command that was logged unchanged.
   */
  #barrier: LogIndex = 0;
  #term: Term = 0;
  /** The period of `hold`, by the wall clock, because a quiesced Durable Object's monotonic clock stands still. */
  #hold: { readonly from: number; readonly to: number } | null = null;

  constructor(context: PolicyContext, peers: PolicyPeers, runner: CommandRunner) {
    super(context, peers);
    this.runner = runner;
  }

  get work(): number {
    return this.runner.costs.runWork;
  }

  get isPaused(): boolean {
    return this.runner.costs.isBacklogged;
  }

  /** Before `#barrier` is applied, a handler would see stale state, or miss that its call has already taken effect. */
  get isWaiting(): boolean {
    return this.context.applier.applied < this.#barrier;
  }

  /** Whether this node is the leader and knows the object's state as of the end of its log. */
  get isCurrent(): boolean {
    const { raft } = this.context;
    return raft.role === "Leader" && raft.term === this.#term && !this.isWaiting;
  }

  recordLeaderChange(): void {
    const { raft } = this.context;
    this.#hold = null;
    this.runner.dropPending();
    this.#barrier = raft.lastIndex;
    this.#term = raft.role === "Leader" ? raft.term : 0;
  }

  /** The runner measures its unapplied changes itself (`isPaused`). */
  recordUnapplied(): void {}

  isFull(): boolean {
    return false;
  }

  /** Commands may be waiting for `#barrier`, and the new state may affect the alarm or this program's ability to serve. */
  noticeApplied(): void {
    // A node that has stopped applying calls this in every turn, and would never rest.
    if (this.context.applier.problem === null) this.context.schedule();
  }

  /**
   * Keeps commands out of the log until the next import, or for `durationMs`. They are refused as `not-ready`, so their nodes
   * keep resending them. A hold in force is not extended, but 0 ends it.
   */
  hold(durationMs: number, wallTime: number): void {
    if (durationMs === 0) this.#hold = null;
    else if (!this.#isHeld(wallTime)) this.#hold = { from: wallTime, to: wallTime + durationMs };
  }

  #isHeld(wallTime: number): boolean {
    return this.#hold !== null && wallTime >= this.#hold.from && wallTime < this.#hold.to;
  }

  protected admit(
    command: Payload,
    clusterVersion: number,
    awaitedBy: NodeId | undefined,
    now: number,
  ): Appended {
    const { runner } = this;
    const { applier, lastWallTime } = this.context;
    if (command.schema !== IMPORT_SCHEMA && this.#isHeld(lastWallTime)) return NOT_READY;
    if (command.schema === DELETION_SCHEMA) return this.log(command, awaitedBy, now);
    // Below `CLUSTER_VERSION_WITH_CHANGES`, log the command itself instead of its state change. The command may come from a
    // member that still runs the earlier program.
    if (clusterVersion < CLUSTER_VERSION_WITH_CHANGES)
      return runner.mayLog(command) ? this.log(command, awaitedBy, now) : NOT_READY;
    if (!this.isCurrent || applier.clusterVersion < CLUSTER_VERSION_WITH_CHANGES || runner.problem !== null)
      return NOT_READY;
    const hasExpired = command.time > (callOf(command.origin)?.until ?? command.time);
    if (hasExpired)
      return this.propose([{ ...command, ...runner.labelOnly(command) }], () => false, awaitedBy, now);
    return this.#run(command, awaitedBy, now);
  }

  protected override log(command: Payload, awaitedBy: NodeId | undefined, now: number): Appended {
    const result = super.log(command, awaitedBy, now);
    if (result.outcome === "appended") this.#barrier = result.index;
    return result;
  }

  #run(command: Payload, awaitedBy: NodeId | undefined, now: number): Appended {
    const { options, raft } = this.context;
    const clusterId = raft.configuration?.clusterId;
    const change = this.runner.run(
      { ...this.#place, kind: "command", size: 0, ordinal: 0, data: command, clusterId },
      {
        maxMemoryBytes: options.isDurableObject ? MAX_ISOLATE_STATE_BYTES : undefined,
        hasChangedSince: (index) => this.firstChangeAfter(index) !== null,
      },
    );
    if (command.schema === IMPORT_SCHEMA) this.#hold = null;
    const result = this.#proposeChange(change, command, awaitedBy, now);
    if (result.outcome === "appended" && change.bug !== undefined) this.reportBug(command, change.bug);
    return result;
  }

  /** Appends a change that no client requested. Returns false if the caller must retry. Call it only while `isCurrent`. */
  appendOwn(prepare: (place: EntryPlace) => PreparedChange | null, now: number): boolean {
    const { tail, entryTime } = this.context;
    const change = prepare(this.#place);
    const own = { time: tail.nextTime(entryTime), origin: null };
    return change !== null && this.#proposeChange(change, own, undefined, now).outcome === "appended";
  }

  get #place(): EntryPlace {
    const { raft } = this.context;
    return { index: raft.lastIndex + 1, term: raft.term };
  }

  #proposeChange(
    change: PreparedChange,
    { time, origin }: Pick<Payload, "time" | "origin">,
    awaitedBy: NodeId | undefined,
    now: number,
  ): Appended {
    const payloads = change.entries.map(({ schema, bytes }, at, { length }) => ({
      time,
      origin: at === length - 1 ? origin : null,
      schema,
      bytes,
    }));
    const result = this.propose(payloads, change.shrinks, awaitedBy, now);
    if (result.outcome === "refused") change.drop();
    return result;
  }

  /**
   * Returns the first entry after `index` that may change the state, committed or not, or null if there is none. A compacted
   * part of the log counts as a change.
   */
  firstChangeAfter(index: LogIndex): LoggedChange | null {
    const { log, tail } = this.context;
    const after = Math.max(index, log.firstIndex);
    if (after < log.start.index) return { index: log.start.index, time: 0 };
    // Read one entry at a time: the first is usually a change, and a Durable Object pays for each row.
    for (let next = after + 1; next <= tail.lastIndex; next++) {
      const entry = tail.read(next, next, 0)[0]!;
      if (entry.kind === "command" && this.runner.changesState(entry))
        return { index: next, time: entry.data.time };
    }
    return null;
  }
}
