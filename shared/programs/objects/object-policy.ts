import { RaftLiteError } from "../../errors.ts";
import type { IdempotencyKey } from "../../protocol/idempotency-key.ts";
import { CLUSTER_VERSION_WITH_CHANGES } from "../../raft/cluster-version.ts";
import type { LogIndex, NodeId, Term } from "../../raft/types.ts";
import type { Policy } from "../../replica/policy.ts";
import type { PolicyParts } from "../../replica/policy-parts.ts";
import { keyReusedError } from "../../replica/refusals.ts";
import { bugReason, bugText } from "../../replica/state-machine/bug-text.ts";
import { commandNameOf } from "../../replica/state-machine/command-text.ts";
import type { Appended } from "../../replica/writes/appender.ts";
import { NOT_READY } from "../../replica/writes/appender.ts";
import { DELETION_SCHEMA } from "../../storage/deletion.ts";
import type { Payload } from "../../storage/entry.ts";
import { callOf } from "../../storage/entry.ts";
import { Alarms } from "./alarms.ts";
import type { CommandRunner, EntryPlace, PreparedChange } from "./command-runner.ts";
import { IMPORT_LABEL, IMPORT_SCHEMA } from "./command-runner.ts";
import { ObjectWatch } from "./object-watch.ts";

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
export class ObjectPolicy implements Policy {
  readonly handlers: ObjectPolicy = this;
  readonly #parts: PolicyParts<CommandRunner>;
  readonly #runner: CommandRunner;
  /**
   * The index that must be applied before command handlers may run. A handler needs the state as of the log's end. The
   * runner knows the effect of the changes that it computed itself, but must wait for any other entry: one from before this
   * leadership, a deletion, or a command that was logged unchanged.
   */
  #barrier: LogIndex = 0;
  #term: Term = 0;
  /** The period of `hold`, by the wall clock, because a quiesced Durable Object's monotonic clock stands still. */
  #hold: { readonly from: number; readonly to: number } | null = null;

  constructor(parts: PolicyParts<CommandRunner>) {
    const { services } = parts;
    this.#parts = parts;
    this.#runner = parts.kind;
    services.attach({ on: { leader: () => this.#followLeader() } });
    services.attach(new ObjectWatch(parts));
    services.attach(new Alarms(parts, this));
  }

  get work(): number {
    return this.#runner.costs.runWork;
  }

  get isPaused(): boolean {
    return this.#runner.costs.isBacklogged;
  }

  /** Before `#barrier` is applied, a handler would see stale state, or miss that its call has already taken effect. */
  get isWaiting(): boolean {
    return this.#parts.applier.applied < this.#barrier;
  }

  get isCurrent(): boolean {
    const { raft } = this.#parts;
    return raft.role === "Leader" && raft.term === this.#term && !this.isWaiting;
  }

  #followLeader(): void {
    const { raft } = this.#parts;
    this.#hold = null;
    this.#runner.dropPending();
    this.#barrier = raft.lastIndex;
    this.#term = raft.role === "Leader" ? raft.term : 0;
  }

  /** Only an object takes remote calls, whose keys cover several commands. */
  refusalOf({ id }: IdempotencyKey): RaftLiteError | null {
    return this.#parts.applier.dedup.calls.isKeyTaken(id) ? keyReusedError() : null;
  }

  isLocal(schema: number): boolean {
    return schema === IMPORT_SCHEMA;
  }

  /**
   * An earlier program's state may still have to be converted. A failure must show before the cluster version rises: the
   * earlier program cannot run at that version, so the deployment could no longer be rolled back.
   */
  checkBefore(clusterVersion: number): (() => void) | null {
    const { appender, undecided } = this.#parts;
    if (clusterVersion !== CLUSTER_VERSION_WITH_CHANGES || appender.clusterVersion >= clusterVersion)
      return null;
    return this.#runner.hasLegacy() || !undecided.isEmpty ? () => this.#checkConversion() : null;
  }

  #checkConversion(): void {
    try {
      this.#runner.checkConversion();
    } catch (error) {
      if (this.#runner.problem !== null) throw error;
      this.#parts.reporter.report({ type: "program-failed", what: "The conversion", error: bugText(error) });
      throw new RaftLiteError("command-failed", bugReason(error), {
        details: { outcome: "none", applied: true },
      });
    }
  }

  /**
   * Keeps commands out of the log until the next import, or for `durationMs`. They are refused as `not-ready`, so their nodes
   * keep resending them. A hold in force is not extended, but 0 ends it.
   */
  hold(durationMs: number): void {
    const wallTime = this.#parts.clock.wallTime();
    if (durationMs === 0) this.#hold = null;
    else if (!this.#isHeld(wallTime)) this.#hold = { from: wallTime, to: wallTime + durationMs };
  }

  #isHeld(wallTime: number): boolean {
    return this.#hold !== null && wallTime >= this.#hold.from && wallTime < this.#hold.to;
  }

  append(command: Payload, awaitedBy: NodeId | undefined, now: number): Appended {
    const runner = this.#runner;
    const { appender, applier } = this.#parts;
    const { lastWallTime } = this.#parts.logClock;
    if (command.schema !== IMPORT_SCHEMA && this.#isHeld(lastWallTime)) return NOT_READY;
    if (command.schema === DELETION_SCHEMA) return this.#appendAsItIs(command, awaitedBy, now);
    // Below `CLUSTER_VERSION_WITH_CHANGES`, log the command itself instead of its state change. The command may come from a
    // member that still runs the earlier program.
    if (appender.clusterVersion < CLUSTER_VERSION_WITH_CHANGES)
      return runner.mayLog(command) ? this.#appendAsItIs(command, awaitedBy, now) : NOT_READY;
    if (!this.isCurrent || applier.clusterVersion < CLUSTER_VERSION_WITH_CHANGES || runner.problem !== null)
      return NOT_READY;
    const hasExpired = command.time > (callOf(command.origin)?.until ?? command.time);
    if (hasExpired)
      return appender.appendAll([{ ...command, ...runner.labelOnly(command) }], () => false, awaitedBy, now);
    return this.#run(command, awaitedBy, now);
  }

  #appendAsItIs(command: Payload, awaitedBy: NodeId | undefined, now: number): Appended {
    const result = this.#parts.appender.append(command, awaitedBy, now);
    if (result.outcome === "appended") this.#barrier = result.index;
    return result;
  }

  #run(command: Payload, awaitedBy: NodeId | undefined, now: number): Appended {
    const { options, raft } = this.#parts;
    const clusterId = raft.configuration?.clusterId;
    const change = this.#runner.run(
      { ...this.#place, kind: "command", size: 0, ordinal: 0, data: command, clusterId },
      {
        maxMemoryBytes: options.isDurableObject ? MAX_ISOLATE_STATE_BYTES : undefined,
        hasChangedSince: (index) => this.firstChangeAfter(index) !== null,
      },
    );
    if (command.schema === IMPORT_SCHEMA) this.#hold = null;
    const result = this.#proposeChange(change, command, awaitedBy, now);
    if (result.outcome === "appended" && change.bug !== undefined) this.#reportBug(command, change.bug);
    return result;
  }

  #reportBug(command: Payload, bug: unknown): void {
    const name = command.schema === IMPORT_SCHEMA ? IMPORT_LABEL : commandNameOf(command);
    this.#parts.reporter.report({ type: "program-failed", what: `The command ${name}`, error: bugText(bug) });
  }

  appendOwn(prepare: (place: EntryPlace) => PreparedChange | null, now: number): boolean {
    const change = prepare(this.#place);
    const own = { time: this.#parts.appender.nextTime, origin: null };
    return change !== null && this.#proposeChange(change, own, undefined, now).outcome === "appended";
  }

  get #place(): EntryPlace {
    const { raft } = this.#parts;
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
    const result = this.#parts.appender.appendAll(payloads, change.shrinks, awaitedBy, now);
    if (result.outcome === "refused") change.drop();
    return result;
  }

  /**
   * Returns the first entry after `index` that may change the state, committed or not, or null if there is none. A compacted
   * part of the log counts as a change.
   */
  firstChangeAfter(index: LogIndex): LoggedChange | null {
    const { log, tail } = this.#parts;
    const after = Math.max(index, log.firstIndex);
    if (after < log.start.index) return { index: log.start.index, time: 0 };
    // Read one entry at a time: the first is usually a change, and a Durable Object pays for each row.
    for (let next = after + 1; next <= tail.lastIndex; next++) {
      const entry = tail.read(next, next, 0)[0]!;
      if (entry.kind === "command" && this.#runner.changesState(entry))
        return { index: next, time: entry.data.time };
    }
    return null;
  }
}

/** Returns the policy of a node that runs an object, or undefined. It is replaced when the node restarts from a snapshot. */
export function objectPolicyOf({ policy }: { readonly policy: Policy }): ObjectPolicy | undefined {
  // Not `instanceof`, because a program may load two copies of this package.
  return "hold" in policy ? (policy as ObjectPolicy) : undefined;
}
