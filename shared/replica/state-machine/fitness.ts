import type { CommandRunner, ProgramProblem } from "../../programs/objects/command-runner.ts";
import type { LogIndex, NodeId } from "../../raft/types.ts";
import type { Uses } from "../node-context.ts";
import type { UndecidedCommands } from "../reads/undecided-commands.ts";
import { bugText } from "./bug-text.ts";

type CompatibilityContext = Uses<"applier" | "kind" | "raft" | "reporter">;

/**
 * Keeps a node from leading if its program cannot read the state of its `defineObject` object. Such a node still applies
 * changes and votes. It cannot be barred from elections, because its log may be the only complete one. Instead it gets a low
 * election priority, and transfers leadership if it wins.
 */
export class ProgramCompatibility {
  readonly #context: CompatibilityContext;
  readonly #undecided: UndecidedCommands;
  readonly #runner: CommandRunner | undefined;
  /**
   * The member to which to transfer leadership: the last one that forwarded a client's request. It is a good choice, because
   * a member that knows that its program cannot read the state rejects requests instead of forwarding them.
   */
  #successor: NodeId | null = null;
  #reported: string | null = null;

  constructor(context: CompatibilityContext, undecided: UndecidedCommands) {
    this.#context = context;
    this.#undecided = undecided;
    this.#runner = context.kind.type === "object" ? context.kind : undefined;
  }

  /** Why this node cannot serve clients, or null. A problem during a replay is ignored, because a later entry may resolve it. */
  get problem(): ProgramProblem | null {
    const { applier } = this.#context;
    const problem = this.#runner?.problem ?? null;
    return problem === null || applier.isBehind || !this.#undecided.isEmpty ? null : problem;
  }

  recordSender(member: NodeId): void {
    this.#successor = member;
  }

  /**
   * Lowers this node's election priority if its program cannot read the state, or if entries that it has missed, or has not
   * applied since its restart, may yet show that. Call it before Raft handles an AppendEntries: the response reports the
   * priority, and keeps the leader from transferring leadership to this node. `poll` restores the priority.
   */
  beforeAppend(leaderCommit: LogIndex, now: number): void {
    const { raft, applier } = this.#context;
    const runner = this.#runner;
    if (runner === undefined || raft.isDemoted) return;
    const isUnsure = !this.#undecided.isEmpty || applier.isBehind || leaderCommit > raft.lastIndex;
    if (isUnsure || runner.problem !== null) raft.step({ type: "demote", isDemoted: true }, now);
  }

  /** Adjusts the election priority, and logs the program's problem and its warnings about costs. */
  poll(now: number): void {
    const { raft, reporter, applier } = this.#context;
    const { problem } = this;
    if (problem !== null && problem.message !== this.#reported) {
      reporter.report({ type: "notice", message: problem.message });
      if (problem.bug !== undefined)
        reporter.report({
          type: "program-failed",
          what: "The legacy definition",
          error: bugText(problem.bug),
        });
    }
    this.#reported = problem?.message ?? null;
    const isUnfit = problem !== null || applier.lacksClusterVersion;
    if (isUnfit !== raft.isDemoted) raft.step({ type: "demote", isDemoted: isUnfit }, now);
    if (!isUnfit || raft.role !== "Leader" || raft.quiet) this.#successor = null;
    // Request the leadership transfer in every loop turn, because Raft ignores it until the successor has answered a
    // heartbeat.
    if (this.#successor !== null) raft.step({ type: "transfer", to: this.#successor }, now);
    for (const warning of this.#runner?.costs.takeWarnings() ?? [])
      reporter.report({ type: "notice", message: `Warning: ${warning}`, isAboutProgram: true });
  }
}
