import type { GroupCommit } from "./group-commit.ts";
import type { NodeContext } from "./node-context.ts";
import type { ClientRequests } from "./requests/client-requests.ts";

/** A stopping leader waits this long for a successor, and then for what its clients still wait for. */
const handOverMs = 1000;
const drainMs = 500;
/** What was applied is written by then, or it is applied again at the next start. */
const lastWriteMs = 1000;

/** The waits of a node that stops. Each ends when its condition holds after a turn, or when its time is over. */
export class GracefulShutdown {
  readonly #context: NodeContext;
  readonly #clients: ClientRequests;
  readonly #writer: GroupCommit;
  #deadline = Number.POSITIVE_INFINITY;
  #waiting: (() => void)[] = [];

  constructor(context: NodeContext, clients: ClientRequests, writer: GroupCommit) {
    this.#context = context;
    this.#clients = clients;
    this.#writer = writer;
  }

  /** When the present wait is over at the latest: a turn is due then. */
  get deadline(): number {
    return this.#deadline;
  }

  /** A turn has ended, or no turn will come any more: the waits look at their conditions again. */
  turned(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }

  /** For a leader: until another node leads, if one can. */
  async handOver(): Promise<void> {
    const { raft } = this.#context;
    if (raft.quiet) await this.#hearOthers();
    this.#context.enqueue({ type: "transfer" });
    await this.#until(handOverMs, () => raft.role !== "Leader" || !this.#hasSuccessor());
  }

  /** Until clients have answers to what they asked before. */
  drain(): Promise<void> {
    return this.#until(drainMs, () => this.#clients.waiting === 0);
  }

  /** Until the write under way is durable. */
  written(): Promise<void> {
    return this.#until(lastWriteMs, () => this.#writer.startedAt === null);
  }

  /** A leader that has just been woken does not know yet which peers are up. */
  async #hearOthers(): Promise<void> {
    const { raft, options } = this.#context;
    this.#context.wake();
    await this.#until(options.timings.electionTimeoutMinMs / 2, () => !raft.quiet && this.#hasSuccessor());
  }

  /** Whether a peer is up that could lead. */
  #hasSuccessor(): boolean {
    const { raft, options } = this.#context;
    const recentMs = options.timings.electionTimeoutMinMs;
    return raft.view().peers.some(({ contactMs }) => contactMs !== null && contactMs < recentMs);
  }

  async #until(limitMs: number, isTrue: () => boolean): Promise<void> {
    const { clock } = this.#context;
    const end = clock.now() + limitMs;
    this.#deadline = end;
    // One turn sets the timer; to ask for more of them here would keep the processor busy with waiting.
    this.#context.schedule();
    while (!isTrue() && clock.now() < end && this.#context.isRunning) {
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
    this.#deadline = Number.POSITIVE_INFINITY;
  }
}
