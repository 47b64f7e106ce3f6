import type { RaftReader } from "../core.ts";
import type { GroupCommit } from "../disk/group-commit.ts";
import type { ReplicaOptions } from "../options.ts";
import type { Clock } from "../ports.ts";
import type { Reads } from "../reads/reads.ts";
import type { EventHandlers, Service, Services } from "../services.ts";
import { NEVER } from "../services.ts";
import type { Applier } from "../state-machine/applier.ts";
import type { Turns } from "../turns.ts";

interface ShutdownParts {
  readonly applier: Applier;
  readonly clock: Clock;
  readonly options: ReplicaOptions;
  readonly raft: RaftReader;
  readonly reads: Reads;
  readonly services: Services;
  readonly turns: Turns;
}

/** How long a node waits for acknowledged commands before it stores its state. */
const CATCH_UP_MS = 300;
/** How long a stopping leader waits for a successor, and then for pending client requests. */
const TRANSFER_MS = 1000;
const DRAIN_MS = 500;
/**
 * How long a shutdown waits for its final write. Giving up is safe, because the next start applies again any entries whose
 * effects were not stored.
 */
const LAST_WRITE_MS = 1000;
/** The limit of all steps together. It leaves the host time to close its server, within the two seconds of a clean stop. */
const SHUTDOWN_MS = 1650;

/** The steps of a graceful shutdown. Each waits until its condition holds after a turn, or until it times out. */
export class GracefulShutdown implements Service {
  /** When the current step times out. */
  dueAt: number = NEVER;
  readonly on: EventHandlers = { turnEnd: () => this.recheck() };
  readonly #parts: ShutdownParts;
  readonly #groupCommit: GroupCommit;
  /** When all steps time out; null before the first step. */
  #lastDeadline: number | null = null;
  #waiting: (() => void)[] = [];

  constructor(parts: ShutdownParts, groupCommit: GroupCommit) {
    this.#parts = parts;
    this.#groupCommit = groupCommit;
  }

  /** Rechecks the current step's condition. Also call it when the loop ends. */
  recheck(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }

  /**
   * Waits until this node has applied the acknowledged commands, which a follower hears of later than the client does. A leader
   * then stays for a heartbeat, so that followers that are stopping too can do the same.
   */
  async catchUp(): Promise<void> {
    const { applier, options, raft } = this.#parts;
    let isReading = raft.leader !== null;
    const endRead = (): void => {
      isReading = false;
      this.#parts.turns.schedule();
    };
    if (isReading) void this.#parts.reads.confirmLeader(CATCH_UP_MS).then(endRead);
    await this.#until(CATCH_UP_MS, () => !isReading && !applier.isBehind);
    const stayMs = Math.min(options.timings.heartbeatMs, CATCH_UP_MS);
    await this.#until(stayMs, () => raft.role !== "Leader" || !this.#hasSuccessor());
  }

  /**
   * At a leader: transfers leadership and waits for a candidate, if there can be one. Returns the time that is left for the
   * candidate's election.
   */
  async transferLeadership(): Promise<number> {
    const { raft, clock } = this.#parts;
    if (raft.quiet) await this.#awaitPeerContact();
    this.#parts.turns.enqueue({ type: "transfer" });
    const end = clock.now() + TRANSFER_MS;
    await this.#until(TRANSFER_MS, () => raft.role !== "Leader" || !this.#hasSuccessor());
    return raft.role === "Leader" ? 0 : Math.max(0, end - clock.now());
  }

  /** Waits until the pending client requests are answered. They may need `electionMs` more, until a successor leads. */
  drain(electionMs: number): Promise<void> {
    return this.#until(electionMs + DRAIN_MS, () => this.#parts.services.waiting === 0);
  }

  /** Waits until the write in flight is durable. */
  written(): Promise<void> {
    return this.#until(LAST_WRITE_MS, () => !this.#groupCommit.isWriting);
  }

  /** Wakes a quiesced leader and waits for a peer to respond, because the leader does not know yet which peers are up. */
  async #awaitPeerContact(): Promise<void> {
    const { raft, options } = this.#parts;
    this.#parts.turns.wake();
    await this.#until(options.timings.electionTimeoutMinMs / 2, () => !raft.quiet && this.#hasSuccessor());
  }

  /** Whether a peer is up that could lead. */
  #hasSuccessor(): boolean {
    const { raft, options } = this.#parts;
    const recentMs = options.timings.electionTimeoutMinMs;
    return raft.view().peers.some(({ contactMs }) => contactMs !== null && contactMs < recentMs);
  }

  async #until(limitMs: number, isTrue: () => boolean): Promise<void> {
    const { clock } = this.#parts;
    this.#lastDeadline ??= clock.now() + SHUTDOWN_MS;
    const end = Math.min(clock.now() + limitMs, this.#lastDeadline);
    this.dueAt = end;
    // Schedule only one loop turn, which arms the timer. Scheduling turns inside the `while` would be a busy wait.
    this.#parts.turns.schedule();
    while (!isTrue() && clock.now() < end && this.#parts.turns.isRunning) {
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
    this.dueAt = NEVER;
  }
}
