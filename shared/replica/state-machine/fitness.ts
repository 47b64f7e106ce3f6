import type { Raft } from "../../raft/raft.ts";
import type { LogIndex, NodeId } from "../../raft/types.ts";
import type { NodeMessage } from "../messages.ts";
import type { UndecidedCommands } from "../reads/undecided-commands.ts";
import type { EventHandlers, Service } from "../services.ts";
import { EVERY_TURN, NEVER } from "../services.ts";
import type { Applier } from "./applier.ts";
import type { MachineKind, ProgramProblem } from "./kind.ts";

interface FitnessParts {
  readonly applier: Applier;
  readonly kind: MachineKind;
  readonly raft: Raft;
  readonly undecided: UndecidedCommands;
}

/**
 * Keeps a node from leading if its program cannot read the state. Such a node still votes. It cannot be barred from
 * elections, because its log may be the only complete one. Instead it gets a low election priority, and transfers leadership
 * if it wins.
 */
export class Fitness implements Service {
  pollAt: number = EVERY_TURN;
  readonly on: EventHandlers;
  readonly #parts: FitnessParts;
  /** Whether the state machine can have a `problem` while it still applies entries. */
  readonly #isAtRisk: boolean;
  /**
   * The member to which to transfer leadership: the last one that forwarded a client's request. It is a good choice, because
   * a member that knows that its program cannot read the state rejects requests instead of forwarding them.
   */
  #successor: NodeId | null = null;

  constructor(parts: FitnessParts) {
    this.#parts = parts;
    this.#isAtRisk = "problem" in parts.kind;
    const recordSender = ({ from }: NodeMessage): void => {
      if (this.pollAt !== NEVER) this.#successor = from;
    };
    this.on = {
      Forward: recordSender,
      ReadIndex: recordSender,
      ...(this.#isAtRisk && {
        AppendEntries: ({ leaderCommit }, now) => this.#beforeAppend(leaderCommit, now),
      }),
      applyingStopped: () => {
        this.pollAt = EVERY_TURN;
      },
    };
  }

  /** Why this node cannot serve clients, or null. A problem during a replay is ignored, because a later entry may resolve it. */
  get problem(): ProgramProblem | null {
    const { applier, kind, undecided } = this.#parts;
    const problem = kind.problem ?? null;
    return problem === null || applier.isBehind || !undecided.isEmpty ? null : problem;
  }

  /**
   * Lowers this node's election priority if its program cannot read the state, or if entries that it has missed, or has not
   * applied since its restart, may yet show that. The response to the AppendEntries reports the priority, and keeps the
   * leader from transferring leadership to this node. `poll` restores the priority.
   */
  #beforeAppend(leaderCommit: LogIndex, now: number): void {
    const { applier, kind, raft, undecided } = this.#parts;
    if (raft.isDemoted) return;
    const isUnsure = !undecided.isEmpty || applier.isBehind || leaderCommit > raft.lastIndex;
    if (isUnsure || kind.problem !== null) raft.step({ type: "demote", isDemoted: true }, now);
  }

  poll(now: number): void {
    const { raft, applier } = this.#parts;
    const isUnfit = this.problem !== null || applier.lacksClusterVersion;
    if (isUnfit !== raft.isDemoted) raft.step({ type: "demote", isDemoted: isUnfit }, now);
    if (!isUnfit || raft.role !== "Leader" || raft.quiet) this.#successor = null;
    // Request the transfer in every turn, because the core ignores it until the successor has answered a heartbeat.
    if (this.#successor !== null) raft.step({ type: "transfer", to: this.#successor }, now);
    if (!isUnfit && !this.#isAtRisk) this.pollAt = NEVER;
  }
}
