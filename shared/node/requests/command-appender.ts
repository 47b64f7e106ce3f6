import type { Refusal } from "../../protocol/refusal.ts";
import { causeOf, isRefusal } from "../../protocol/refusal.ts";
import { knowsLevel, LEVEL_WITH_CHANGES, LEVEL_WITH_EXPIRY } from "../../raft/level.ts";
import type { LogIndex, NodeId, Term } from "../../raft/types.ts";
import type { Admission, UnappliedCommand } from "../../storage/admission.ts";
import { DELETION_SCHEMA } from "../../storage/deletion.ts";
import type { Payload } from "../../storage/entry.ts";
import { CHANGE_SCHEMA, callOf } from "../../storage/entry.ts";
import type { KeyRange } from "../../storage/expiries.ts";
import type { Uses } from "../context/node-context.ts";
import type { Peers } from "../peers/peers.ts";
import { bugText } from "../state-machine/bug-text.ts";
import type { CommandRunner, EntryPlace, PreparedChange } from "../state-machine/command-runner.ts";
import { IMPORT_LABEL, IMPORT_SCHEMA } from "../state-machine/command-runner.ts";
import { partsOf } from "../state-machine/command-text.ts";
import { admissionOf, expiriesOf, knownLevelOf, runnerOf } from "../state-machine/hooks.ts";
import { ExpiredDeletions } from "./expired-deletions.ts";
import { firstChangeAfter } from "./first-change.ts";
import { STORAGE_FULL } from "./refusals.ts";
import { unappliedEntries } from "./unapplied-entries.ts";

type AppenderContext = Uses<
  | "applier"
  | "diskQuota"
  | "log"
  | "options"
  | "raft"
  | "reporter"
  | "schedule"
  | "tail"
  | "entryTime"
  | "lastWallTime"
>;
type AppenderPeers = Pick<Peers, "majorityHasSpace">;

/** The result of appending a command. `index` is the index of its last entry. A follower resends a refused command. */
export type Appended =
  | { readonly outcome: "appended"; readonly index: LogIndex; readonly term: Term }
  | { readonly outcome: "refused"; readonly reason: string };

/** The limit on the in-memory state in a Durable Object, because the platform terminates an isolate at 128 MB. */
const MAX_ISOLATE_STATE_BYTES = 100_000_000;

/** While the log's time is further ahead of the leader's wall clock than this, TTLs count from that clock. */
const MAX_LEAD_MS = 1000;

const NOT_READY: Appended = { outcome: "refused", reason: "not-ready" };

/**
 * Appends a command to the leader's log: either the command itself or, for an object, the change that its handler makes.
 * Raft commits an entry only together with all earlier entries, so a change is always applied to the state that it was
 * computed from.
 */
export class CommandAppender {
  readonly #context: AppenderContext;
  readonly #peers: AppenderPeers;
  readonly #runner: CommandRunner | undefined;
  readonly #knownLevel: number;
  readonly #admission: Admission | undefined;
  readonly #expired: ExpiredDeletions | undefined;
  /**
   * The index that must be applied before command handlers may run. A handler needs the state as of the log's end. The
   * `CommandRunner` knows the effect of the changes that it computed itself, but must wait for any other entry: one from
   * before this leadership, a deletion, or a command that was logged unchanged.
   */
  #barrier: LogIndex = 0;
  #term: Term = 0;
  /** The period of `hold`, by the wall clock, because a quiet Durable Object's monotonic clock stands still. */
  #hold: { readonly from: number; readonly to: number } | null = null;

  constructor(context: AppenderContext, peers: AppenderPeers) {
    this.#context = context;
    this.#peers = peers;
    this.#runner = runnerOf(context.options.stateMachine);
    this.#knownLevel = knownLevelOf(context.options.stateMachine);
    this.#admission = admissionOf(context.options.stateMachine);
    const expiries = expiriesOf(context.options.stateMachine);
    this.#expired = expiries && new ExpiredDeletions(context, expiries);
  }

  recordLeaderChange(): void {
    const { raft } = this.#context;
    this.#hold = null;
    this.#runner?.dropPending();
    this.#barrier = raft.lastIndex;
    this.#term = raft.role === "Leader" ? raft.term : 0;
    const message = raft.role === "Leader" ? this.#admission?.notice : null;
    if (message) this.#context.reporter.report({ type: "notice", message });
  }

  /**
   * Whether handlers must wait until `#barrier` is applied. Until then a handler would see stale state, or miss that its
   * call has already taken effect.
   */
  get isWaiting(): boolean {
    return this.#runner !== undefined && this.#context.applier.applied < this.#barrier;
  }

  /** Whether this node is the leader and knows the object's state as of the end of its log. */
  get isCurrent(): boolean {
    const { raft } = this.#context;
    return raft.role === "Leader" && raft.term === this.#term && !this.isWaiting;
  }

  /**
   * Schedules a loop turn after entries were applied. Commands may be waiting for `#barrier`, and the new state may affect
   * the alarm or this program's ability to serve.
   */
  noticeApplied(): void {
    // A node that has stopped applying calls this in every turn, and would never rest.
    if (this.#runner !== undefined && this.#context.applier.problem === null) this.#context.schedule();
  }

  /**
   * Keeps an object's commands out of the log until the next import, or for `durationMs`. They are refused as `not-ready`, so
   * their nodes keep resending them. A hold in force is not extended, but 0 ends it.
   */
  hold(durationMs: number, wallTime: number): void {
    if (durationMs === 0) this.#hold = null;
    else if (!this.#isHeld(wallTime)) this.#hold = { from: wallTime, to: wallTime + durationMs };
  }

  #isHeld(wallTime: number): boolean {
    return this.#hold !== null && wallTime >= this.#hold.from && wallTime < this.#hold.to;
  }

  /** Appends a command. `awaitedBy` is the follower whose client waits for the result. */
  append(command: Payload, awaitedBy: NodeId | undefined, now: number): Appended {
    const { raft, applier, options } = this.#context;
    const runner = this.#runner;
    // Use the newest cluster version in the log, not the applied one, because the log may already hold unapplied changes that
    // need the newer level.
    const level = raft.configuration?.level ?? 0;
    if (!knowsLevel(this.#knownLevel, level)) return NOT_READY;
    if (this.#hold !== null && command.schema !== IMPORT_SCHEMA && this.#isHeld(this.#context.lastWallTime))
      return NOT_READY;
    if (command.origin !== null && this.#admission?.mayNeedCheck(command.schema, command.bytes)) {
      const reason = this.#admit(this.#admission, command, level, now);
      if (reason !== null) return { outcome: "refused", reason };
    }
    if (runner === undefined || command.schema === DELETION_SCHEMA) return this.#log(command, awaitedBy, now);
    // Below `LEVEL_WITH_CHANGES`, log the command itself instead of its state change. The command may come from a member
    // that still runs the earlier program.
    if (level < LEVEL_WITH_CHANGES)
      return runner.mayLog(command) ? this.#log(command, awaitedBy, now) : NOT_READY;
    if (!this.isCurrent || applier.level < LEVEL_WITH_CHANGES || runner.problem !== null) return NOT_READY;
    if (command.time > (callOf(command.origin)?.until ?? command.time))
      return this.#propose([{ ...command, ...runner.labelOnly(command) }], () => false, awaitedBy, now);
    const clusterId = raft.configuration?.clusterId;
    const change = runner.run(
      { ...this.#place, kind: "command", size: 0, ordinal: 0, data: command, clusterId },
      {
        maxMemoryBytes: options.isDurableObject ? MAX_ISOLATE_STATE_BYTES : undefined,
        hasChangedSince: (index) => firstChangeAfter(this.#context, index) !== null,
      },
    );
    if (command.schema === IMPORT_SCHEMA) this.#hold = null;
    const result = this.#proposeChange(change, command, awaitedBy, now);
    if (result.outcome === "appended" && change.bug !== undefined) this.#reportBug(command, change.bug);
    return result;
  }

  /** Returns why a client's command is refused. Otherwise appends the deletions of the expired keys that it would see. */
  #admit(admission: Admission, command: Payload, level: number, now: number): string | null {
    const unapplied = () => this.#unapplied();
    const reason = admission.refusalOf(command, unapplied);
    if (reason !== null || level < LEVEL_WITH_EXPIRY) return reason;
    const observed = () =>
      expiriesOf(this.#context.options.stateMachine)?.observedBy(command, unapplied) ?? [];
    const index = this.deleteExpired(observed, now);
    return typeof index === "string" ? index : null;
  }

  *#unapplied(): Generator<UnappliedCommand, void> {
    const { commitIndex, leadsFrom } = this.#context.raft;
    // A new leader does not know yet which of the entries in its log an earlier leader has committed.
    const mayBeCommitted = Math.max(commitIndex, leadsFrom - 1);
    for (const { index, data } of unappliedEntries(this.#context))
      yield { schema: data.schema, bytes: data.bytes, isCommitted: index <= mayBeCommitted };
  }

  /** See `ExpiredDeletions.ensure`. Call it only at the leader. */
  deleteExpired(rangesOf: () => readonly KeyRange[], now: number): LogIndex | string {
    const { tail, entryTime } = this.#context;
    const append = ({ schema, bytes }: Pick<Payload, "schema" | "bytes">) => {
      const result = this.append(
        { time: tail.nextTime(entryTime), origin: null, schema, bytes },
        undefined,
        now,
      );
      return result.outcome === "appended" ? result.index : result.reason;
    };
    return this.#expired?.ensure(rangesOf, append) ?? 0;
  }

  /** Appends a change that no client requested. Returns false if the caller must retry. Call it only while `isCurrent`. */
  appendOwn(prepare: (place: EntryPlace) => PreparedChange | null, now: number): boolean {
    const { tail, entryTime } = this.#context;
    const change = prepare(this.#place);
    const own = { time: tail.nextTime(entryTime), origin: null };
    return change !== null && this.#proposeChange(change, own, undefined, now).outcome === "appended";
  }

  get #place(): EntryPlace {
    const { raft } = this.#context;
    return { index: raft.lastIndex + 1, term: raft.term };
  }

  #log(given: Payload, awaitedBy: NodeId | undefined, now: number): Appended {
    const command = given.time - this.#context.lastWallTime > MAX_LEAD_MS ? this.#byWallClock(given) : given;
    const deletes = () =>
      this.#context.options.stateMachine.deletes?.(command.schema, command.bytes) === true;
    const result = this.#propose([command], deletes, awaitedBy, now);
    if (result.outcome === "appended") this.#barrier = result.index;
    return result;
  }

  /**
   * Replaces the command's TTLs with expiry times. Replicas count a TTL from the entry's time, but keys are deleted by the wall
   * clock, so they would outlive their TTL by the log's lead. Only the leader can correct that: replicas of all releases
   * must apply an entry alike. Duplicates are recognised by their origin, so the changed bytes do not affect retries.
   */
  #byWallClock(command: Payload): Payload {
    const { options, lastWallTime } = this.#context;
    const bytes = expiriesOf(options.stateMachine)?.withMoments(command.schema, command.bytes, lastWallTime);
    return bytes === undefined ? command : { ...command, bytes };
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
    const result = this.#propose(payloads, change.shrinks, awaitedBy, now);
    if (result.outcome === "refused") change.drop();
    return result;
  }

  #propose(
    payloads: readonly Payload[],
    deletes: () => boolean,
    awaitedBy: NodeId | undefined,
    now: number,
  ): Appended {
    const proposals = payloads.map((data) => ({ data, size: data.bytes.length }));
    const bytes = proposals.reduce((sum, { size }) => sum + size, 0);
    if (!this.#reserveSpace(bytes, deletes)) return { outcome: "refused", reason: STORAGE_FULL };
    const result = this.#context.raft.step(
      { type: "propose", proposals, ...(awaitedBy !== undefined && { awaitedBy }) },
      now,
    );
    if (!result.accepted) return { outcome: "refused", reason: result.reason };
    return { outcome: "appended", index: result.first + proposals.length - 1, term: result.term };
  }

  /** Reserves disk space for new entries. Returns false if there is not enough. */
  #reserveSpace(bytes: number, deletes: () => boolean): boolean {
    const { diskQuota } = this.#context;
    const isPlenty = diskQuota.fits(bytes, false) && this.#peers.majorityHasSpace();
    if (!isPlenty && !(diskQuota.fits(bytes, true) && deletes())) return false;
    diskQuota.take(bytes);
    return true;
  }

  /** Logs the exception of a command that failed when it was applied. An object's leader logs it when it runs the handler. */
  reportFailure(command: Payload, result: Refusal): void {
    if (command.schema !== CHANGE_SCHEMA && isRefusal(result))
      this.#reportBug(command, causeOf(result) ?? result.message);
  }

  #reportBug({ schema, bytes }: Payload, bug: unknown): void {
    const [name] = partsOf(new TextDecoder().decode(bytes.subarray(0, 100)));
    this.#context.reporter.report({
      type: "program-failed",
      what: `The command ${schema === IMPORT_SCHEMA ? IMPORT_LABEL : name}`,
      error: bugText(bug),
    });
  }
}
