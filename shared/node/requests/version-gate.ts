import { KNOWN_LEVEL, LEVEL_WITH_GROUPS } from "../../raft/level.ts";
import type { NodeId } from "../../raft/types.ts";
import type { CommandOutcome, NodeApi, RequestOptions } from "../api.ts";
import type { NodeContext } from "../node-context.ts";
import type { Peers } from "../peers/peers.ts";
import type { Command } from "../state-machine/command.ts";
import { isNewer } from "../state-machine/common-version.ts";
import { noLeaderError, olderMembersError } from "./refusals.ts";

/** How long a command waits for the leader to find that all members support it. */
const PATIENCE_MS = 1000;

type Requests = Pick<NodeApi, "wait" | "execute">;

/**
 * Holds client commands that need a higher level, or a later state machine version, than all members are known to run.
 * A new leader learns the members' versions within moments. So the commands wait briefly, and are refused only after
 * that.
 */
export class VersionGate {
  readonly #context: NodeContext;
  readonly #requests: Requests;
  readonly #peers: Peers;
  readonly #waiting = new Set<() => void>();

  constructor(context: NodeContext, requests: Requests, peers: Peers) {
    this.#context = context;
    this.#requests = requests;
    this.#peers = peers;
  }

  /** Whether the command must be held, according to this node's log. */
  has(command: Command, request: RequestOptions): boolean {
    const { options, raft } = this.#context;
    return this.#needsLevel(command, request) || isNewer(options.stateMachine, command, raft.configuration);
  }

  /**
   * Uses the applied level: an uncommitted entry that raises it may be replaced, by a leader that would misread the
   * command.
   */
  #needsLevel({ schema, bytes }: Command, { call }: RequestOptions): boolean {
    const { options, applier } = this.#context;
    if (call !== undefined && applier.level < LEVEL_WITH_GROUPS) return true;
    return (
      applier.level < KNOWN_LEVEL && (options.stateMachine.levelOf?.(schema, bytes) ?? 0) > applier.level
    );
  }

  /** Without this request the leader waits ten minutes for listed nodes that have never appeared. */
  #askForLevel(leader: NodeId): void {
    const { id } = this.#context;
    if (leader === id) this.#context.enqueue({ type: "level-needed" });
    else this.#peers.rpc.post({ type: "LevelRequest", from: id, to: leader }, false);
    this.#context.schedule();
  }

  async execute(command: Command, options: RequestOptions): Promise<CommandOutcome> {
    const { clock } = this.#context;
    const deadline = clock.now() + options.timeoutMs;
    for (;;) {
      this.#context.wake();
      const { leader } = this.#context.view;
      if (leader !== null && this.#needsLevel(command, options)) this.#askForLevel(leader);
      // The caller can send the command without its call, and should not lose a second each time.
      if (options.call !== undefined && this.#peers.directory.levels.hasMemberBelow(LEVEL_WITH_GROUPS))
        throw olderMembersError();
      const left = deadline - clock.now();
      const waitMs = leader === null ? left : Math.min(left, PATIENCE_MS);
      const end = await this.#requests.wait((wake) => this.#subscribe(wake), { waitMs });
      const isEarly = this.has(command, options);
      const timeoutMs = deadline - clock.now();
      if (!isEarly && timeoutMs > 0)
        return await this.#requests.execute(command.schema, command.bytes, { ...options, timeoutMs });
      if (end !== "timeout") continue;
      // The level is in the log, and about to be applied.
      const isRising = this.#peers.directory.levels.inForce > this.#context.applier.level;
      if (isRising && timeoutMs > 0) continue;
      if (isEarly && leader !== null && !isRising) throw olderMembersError();
      const message = "no leader was known in time; the command was not carried out";
      throw noLeaderError(message, "none", this.#peers.whyNoLeader());
    }
  }

  #subscribe(wake: () => void): () => void {
    this.#waiting.add(wake);
    return () => this.#waiting.delete(wake);
  }

  /** The configuration has changed, and may now allow the held commands. */
  noticeConfiguration(): void {
    for (const wake of [...this.#waiting]) wake();
  }
}
