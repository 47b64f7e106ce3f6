import { LEVEL_WITH_CHANGES } from "../../raft/level.ts";
import type { LogIndex, NodeId, Term } from "../../raft/types.ts";
import { DELETION_SCHEMA } from "../../storage/deletion.ts";
import type { Payload } from "../../storage/entry.ts";
import { callOf } from "../../storage/entry.ts";
import type { Uses } from "../context/node-context.ts";
import type { Peers } from "../peers/peers.ts";
import { bugText } from "../state-machine/bug-text.ts";
import type { CommandRunner, EntryPlace, PreparedChange } from "../state-machine/command-runner.ts";
import { partsOf } from "../state-machine/command-text.ts";
import { knownLevelOf, runnerOf } from "../state-machine/hooks.ts";
import { STORAGE_FULL } from "./refusals.ts";

type AppenderContext = Uses<
  "applier" | "diskQuota" | "options" | "raft" | "reporter" | "schedule" | "tail" | "entryTime"
>;
type AppenderPeers = Pick<Peers, "majorityHasSpace">;

/** `index`: of the command's last entry. A follower sends a refused command again. */
export type Appended =
  | { readonly outcome: "appended"; readonly index: LogIndex; readonly term: Term }
  | { readonly outcome: "refused"; readonly reason: string };

/** The platform ends an isolate at 128 MB. */
const MAX_ISOLATE_STATE_BYTES = 100_000_000;

const NOT_READY: Appended = { outcome: "refused", reason: "not-ready" };

/**
 * Puts a command into the leader's log: as it is, or for an object as the change that its handler makes. Raft commits an
 * entry only with all before it, so a change never meets another state than the one that it was made for.
 */
export class CommandAppender {
  readonly #context: AppenderContext;
  readonly #peers: AppenderPeers;
  readonly #runner: CommandRunner | undefined;
  /** The last entry whose effect the runner does not know: an inherited one, a deletion, or a logged command. */
  #barrier: LogIndex = 0;
  #term: Term = 0;

  constructor(context: AppenderContext, peers: AppenderPeers) {
    this.#context = context;
    this.#peers = peers;
    this.#runner = runnerOf(context.options.stateMachine);
  }

  recordLeaderChange(): void {
    const { raft } = this.#context;
    this.#runner?.dropPending();
    this.#barrier = raft.lastIndex;
    this.#term = raft.role === "Leader" ? raft.term : 0;
  }

  /** No handler may run yet, because it would get a stale state, or miss that its call has taken effect. */
  get isWaiting(): boolean {
    return this.#runner !== undefined && this.#context.applier.applied < this.#barrier;
  }

  /** This node leads, and knows its object's state at the end of its log. */
  get isCurrent(): boolean {
    const { raft } = this.#context;
    return raft.role === "Leader" && raft.term === this.#term && !this.isWaiting;
  }

  /** Commands may wait for the barrier, and an applied change may concern the alarm or the program's fitness. */
  noticeApplied(): void {
    if (this.#runner !== undefined) this.#context.schedule();
  }

  /** `awaitedBy`: the follower whose client waits for it. */
  append(command: Payload, awaitedBy: NodeId | undefined, now: number): Appended {
    const { raft, applier, options } = this.#context;
    const runner = this.#runner;
    // The level in the log counts, because a change may follow it that is not applied yet.
    const level = raft.configuration?.level ?? 0;
    if (level > knownLevelOf(options.stateMachine)) return NOT_READY;
    if (runner === undefined || command.schema === DELETION_SCHEMA) return this.#log(command, awaitedBy, now);
    // A member that still runs the earlier program has forwarded it.
    if (level < LEVEL_WITH_CHANGES)
      return runner.mayLog(command) ? this.#log(command, awaitedBy, now) : NOT_READY;
    if (!this.isCurrent || applier.level < LEVEL_WITH_CHANGES || runner.problem !== null) return NOT_READY;
    if (command.time > (callOf(command.origin)?.until ?? command.time))
      return this.#propose([{ ...command, ...runner.labelOnly(command) }], () => false, awaitedBy, now);
    const clusterId = raft.configuration?.clusterId;
    const change = runner.run(
      { ...this.#place, kind: "command", size: 0, ordinal: 0, data: command, clusterId },
      options.isDurableObject ? MAX_ISOLATE_STATE_BYTES : undefined,
    );
    const result = this.#proposeChange(change, command, awaitedBy, now);
    if (result.outcome === "appended" && change.bug !== undefined) this.#reportBug(command, change.bug);
    return result;
  }

  /** Appends a change that is no client's. Returns false if it is to be tried again. Only while `isCurrent`. */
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

  #log(command: Payload, awaitedBy: NodeId | undefined, now: number): Appended {
    const deletes = () =>
      this.#context.options.stateMachine.deletes?.(command.schema, command.bytes) === true;
    const result = this.#propose([command], deletes, awaitedBy, now);
    if (result.outcome === "appended") this.#barrier = result.index;
    return result;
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
    const proposals = payloads.map((data) => ({ size: data.bytes.length, data }));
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

  #reportBug({ bytes }: Payload, bug: unknown): void {
    const [name] = partsOf(new TextDecoder().decode(bytes.subarray(0, 100)));
    this.#context.reporter.report({
      type: "program-failed",
      what: `The command ${name}`,
      error: bugText(bug),
    });
  }
}
