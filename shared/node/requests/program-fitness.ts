import type { LogIndex, NodeId } from "../../raft/types.ts";
import type { Uses } from "../context/node-context.ts";
import type { CommandRunner, ProgramProblem } from "../state-machine/command-runner.ts";
import { runnerOf } from "../state-machine/hooks.ts";
import type { UndecidedCommands } from "./undecided-commands.ts";

type FitnessContext = Uses<"applier" | "options" | "raft" | "reporter">;

/**
 * Keeps a node whose program cannot read its object's state from leading. Such a node still applies changes and votes. It
 * may have to win an election, because its log may be the only complete one. So it gets low priority, and hands over.
 */
export class ProgramFitness {
  readonly #context: FitnessContext;
  readonly #undecided: UndecidedCommands;
  readonly #runner: CommandRunner | undefined;
  /** A member that has asked this leader for a client. So its own program can read the state, as far as it knows. */
  #successor: NodeId | null = null;
  #reported: string | null = null;

  constructor(context: FitnessContext, undecided: UndecidedCommands) {
    this.#context = context;
    this.#undecided = undecided;
    this.#runner = runnerOf(context.options.stateMachine);
  }

  /** Why this node serves no client. A problem halfway through a replay does not count, because a later entry may end it. */
  get problem(): ProgramProblem | null {
    const { applier } = this.#context;
    const problem = this.#runner?.problem ?? null;
    return problem === null || applier.isBehind || !this.#undecided.isEmpty ? null : problem;
  }

  recordSender(member: NodeId): void {
    this.#successor = member;
  }

  /**
   * The response to an AppendEntries tells the leader this node's priority. A node that has yet to apply what it stored before
   * its start, or what it has missed, may find a problem there. So it does not ask for leadership. `poll` ends that.
   */
  beforeAppend(leaderCommit: LogIndex, now: number): void {
    const { raft, applier } = this.#context;
    const runner = this.#runner;
    if (runner === undefined || raft.isDemoted) return;
    const isUnsure = !this.#undecided.isEmpty || applier.isBehind || leaderCommit > raft.lastIndex;
    if (isUnsure || runner.problem !== null) raft.step({ type: "demote", isDemoted: true }, now);
  }

  poll(now: number): void {
    const { raft, reporter, applier } = this.#context;
    const { problem } = this;
    if (problem !== null && problem.message !== this.#reported)
      reporter.report({ type: "notice", message: problem.message });
    this.#reported = problem?.message ?? null;
    const isUnfit = problem !== null || applier.lacksLevel;
    if (isUnfit !== raft.isDemoted) raft.step({ type: "demote", isDemoted: isUnfit }, now);
    if (!isUnfit || raft.role !== "Leader" || raft.quiet) this.#successor = null;
    // The core ignores it until that member has answered a heartbeat.
    if (this.#successor !== null) raft.step({ type: "transfer", to: this.#successor }, now);
  }
}
