import type { LogIndex } from "../../raft/types.ts";
import type { Outbox } from "../neighbors.ts";
import type { ReplicaOptions } from "../options.ts";
import type { Applier } from "../state-machine/applier.ts";
import type { Turns } from "../turns.ts";
import type { PendingCommand } from "./pending-command.ts";
import type { PendingProposals } from "./pending-proposals.ts";

interface BatcherParts {
  readonly applier: Applier;
  readonly options: ReplicaOptions;
  readonly turns: Turns;
}

/** Commands are not held back above these limits: the batches are large already, and it is faster to have several in flight. */
const MAX_COMMANDS = 128;
const MAX_BYTES = 128 << 10;
/**
 * The longest time that new commands wait for the previous batch to be applied. The limit is needed because that batch may
 * never be committed.
 */
const TIMEOUT_MS = 10;
/**
 * The longest wait for more commands once the previous batch is applied. It gives that batch's clients time to send their
 * next commands: a slow machine takes more than 2 ms to answer 64 clients and to read their next requests.
 */
const LINGER_MS = 5;
/** The longest wait of a deferrable command. It covers a commit and a client's reaction to it, also on a slow machine. */
const DEFER_MS = 25;

/**
 * Batches proposals at a busy leader. Every group of commands costs each node a transaction, a sync and an RPC, whatever its
 * size. Sequential clients tend to split into two or three alternating groups, because each group is sent just before the
 * clients of the previous one return.
 *
 * So new commands wait until the previous group is applied, and then for as long as every turn brings more. The first wait
 * costs little, because a follower gets one RPC with entries at a time. During the second wait the leader is never idle.
 *
 * If the majority is distant, several RPCs are in flight, and a command waits only for the next RPC.
 *
 * A deferrable command waits for the next command even at an idle leader. The order of the commands does not change.
 */
export class ProposalBatcher {
  readonly #parts: BatcherParts;
  readonly #commands: PendingProposals;
  readonly #outbox: Outbox;
  /** The last log index of the previous batch. Null if that batch is applied, or if no command has to wait for it. */
  #awaited: LogIndex | null = null;
  /** The end of the wait for the previous batch, or of the wait for more commands after it. */
  #until = Number.NEGATIVE_INFINITY;
  /**
   * With distant followers, pipelined RPCs are spaced out, and commands are held until the next RPC may start. This is that
   * time. It is fixed when the wait begins, because RPCs for forwarded commands would otherwise keep postponing it.
   */
  #pacedUntil: number | null = null;
  /** The number of commands that were pending in the previous loop turn. */
  #seen = 0;
  /** The deferrable commands since the previous batch. Some may have timed out or been answered since. */
  #deferred: PendingCommand[] = [];
  /** The end of their wait. Null once another command has come, or the time is over. */
  #deferredUntil: number | null = null;

  constructor(parts: BatcherParts, commands: PendingProposals, outbox: Outbox) {
    this.#parts = parts;
    this.#commands = commands;
    this.#outbox = outbox;
  }

  /** The latest time until which commands are held back for batching. */
  get until(): number {
    return this.#deferredUntil ?? this.#pacedUntil ?? this.#until;
  }

  get hasDeferred(): boolean {
    return this.#deferred.length > 0;
  }

  /** Records that a new command is not urgent, so that it starts no batch of its own for `DEFER_MS`. */
  defer(command: PendingCommand, now: number): void {
    if (this.#parts.options.busyCommands === undefined) return;
    if (this.#deferred.push(command) === 1) this.#deferredUntil = now + DEFER_MS;
  }

  /**
   * Whether to hold new commands back for a larger batch. Call it only once per loop turn, because it compares the number of
   * commands with that of the previous call.
   */
  holds(now: number): boolean {
    if (this.#deferredUntil !== null) {
      const waiting = this.#deferred.filter(({ attempt }) => attempt.type === "queued").length;
      if (now < this.#deferredUntil && this.#commands.unsentCount === waiting) return true;
      this.#deferredUntil = null;
    }
    const { count, bytes } = this.#commands;
    const pacedUntil = this.#pacedUntil ?? this.#outbox.majorityPacedUntil;
    this.#pacedUntil = pacedUntil !== null && now < pacedUntil ? pacedUntil : null;
    if (pacedUntil !== null) return now < pacedUntil;
    if (now >= this.#until || count > MAX_COMMANDS || bytes > MAX_BYTES) return false;
    if (this.#awaited !== null) return true;
    if (count <= this.#seen) return false;
    this.#seen = count;
    this.#parts.turns.schedule();
    return true;
  }

  /**
   * Records that a batch of `count` commands was appended, ending at index `last`. After a large batch, new commands are
   * held back.
   */
  recordGroup(count: number, last: LogIndex, now: number): void {
    this.end();
    if (count < (this.#parts.options.busyCommands ?? Number.POSITIVE_INFINITY)) return;
    this.#awaited = last;
    this.#until = now + TIMEOUT_MS;
  }

  /**
   * Starts the wait for more commands once the previous batch is applied. Call it after the applied commands were answered,
   * so that they no longer count as pending.
   */
  noticeApplied(now: number): void {
    if (this.#awaited === null || this.#parts.applier.applied < this.#awaited) return;
    this.#awaited = null;
    this.#seen = this.#commands.count;
    this.#until = now + LINGER_MS;
    if (this.#commands.hasUnsent) this.#parts.turns.schedule();
  }

  /** Stops holding commands back, until the next large batch. */
  end(): void {
    this.#awaited = null;
    this.#until = Number.NEGATIVE_INFINITY;
    if (this.#deferred.length > 0) this.#deferred = [];
    this.#deferredUntil = null;
  }
}
