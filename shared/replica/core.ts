import type { Raft } from "../raft/raft.ts";
import type { Configuration, Learner, Member, NodeId, RaftEvent, StepResult } from "../raft/types.ts";

/** The core's state, for all code that does not drive it. */
export type RaftReader = Omit<Raft, "step" | "takeWork">;

type Request<Type extends RaftEvent["type"]> = Omit<Extract<RaftEvent, { type: Type }>, "type">;

/**
 * What a service may ask of the core, during a turn. The core may decline any request, so repeat it until its effect shows.
 * `RaftEvent` has the rules for each.
 */
export class CoreRequests {
  readonly #raft: Raft;

  constructor(raft: Raft) {
    this.#raft = raft;
  }

  transferLeadership(request: Request<"transfer">, now: number): void {
    this.#raft.step({ type: "transfer", ...request }, now);
  }

  /** Postpones quiescing. */
  stayAwake(now: number): void {
    this.#raft.step({ type: "stay-awake" }, now);
  }

  /** Appends an empty entry. Returns whether it did. */
  appendNoop(now: number): boolean {
    return this.#raft.step({ type: "noop" }, now).accepted;
  }

  /** Sets the configuration to use while the log has none. With null, this node takes part in no election. */
  setProvisional(configuration: Configuration | null, now: number): void {
    this.#raft.step({ type: "discovered", configuration }, now);
  }

  /** Gives up an attempt to bootstrap a cluster. */
  withdraw(now: number): void {
    this.#raft.step({ type: "withdraw" }, now);
  }

  claimSlot(member: Member, now: number): void {
    this.#raft.step({ type: "claim", member }, now);
  }

  addLearner(learner: Learner, now: number): void {
    this.#raft.step({ type: "join", learner }, now);
  }

  removeMember(id: NodeId, now: number): StepResult {
    return this.#raft.step({ type: "remove", id }, now);
  }

  setAddress(request: Request<"address">, now: number): void {
    this.#raft.step({ type: "address", ...request }, now);
  }

  raiseClusterVersion(request: Request<"level">, now: number): void {
    this.#raft.step({ type: "level", ...request }, now);
  }

  raiseStateMachineVersion(request: Request<"state-machine-version">, now: number): void {
    this.#raft.step({ type: "state-machine-version", ...request }, now);
  }

  /** Ends the wait for listed nodes that have never appeared, because a command needs a higher version. */
  hurryRaise(now: number): void {
    this.#raft.step({ type: "level-needed" }, now);
  }
}
