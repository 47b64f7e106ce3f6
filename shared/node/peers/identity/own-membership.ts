import { generationOf, hasNode, nodesOf } from "../../../raft/configuration.ts";
import { findMember } from "../../../raft/quorum.ts";
import type { Configuration } from "../../../raft/types.ts";
import type { SelfOptions } from "./self-introduction.ts";

export interface MembershipOptions extends Pick<SelfOptions, "id" | "storeId" | "joins"> {
  /** The node joins an existing cluster, and must not found one. */
  readonly neverFounds?: boolean | undefined;
  /** Whether a leader was heard lately. */
  readonly hasLeader?: () => boolean;
}

/** How far this node has become a member, by its own log. */
export class OwnMembership {
  /** A committed configuration names this node. */
  isTakenIn = false;
  /** null until the entry that added this node is known to be committed. */
  generation: number | null = null;
  readonly #options: MembershipOptions;
  #configuration: Configuration | null = null;

  constructor(options: MembershipOptions) {
    this.#options = options;
  }

  setConfiguration(configuration: Configuration | null): void {
    this.#configuration = configuration;
    // A node gets its vote only after the entry that added it is committed.
    if (configuration && this.#isVoter(configuration))
      this.generation = generationOf(configuration, this.#options.id);
  }

  setCommitted(configuration: Configuration): void {
    this.isTakenIn = hasNode(configuration, this.#options);
    if (this.isTakenIn) this.generation = generationOf(configuration, this.#options.id);
  }

  #isVoter(configuration: Configuration): boolean {
    const { id, storeId } = this.#options;
    return findMember(configuration, id)?.storeId === storeId;
  }

  /** The entry that added this node may be lost with its leader, after the node has received a part of the log. */
  get mustAskAgain(): boolean {
    const { joins, hasLeader } = this.#options;
    if (this.isTakenIn || joins === undefined || this.#configuration === null) return false;
    return !this.#isVoter(this.#configuration) && hasLeader?.() === false;
  }

  /** This node reuses its id, and its addition is not committed yet. Peers may still know the earlier member. */
  get isReturning(): boolean {
    const { id, joins } = this.#options;
    return joins?.replaces === id && this.generation === null;
  }

  /**
   * Whether a caller that expects this data directory here may mean another member, such as the one that this node replaces. A node
   * that has joined may stand at any member's old address, and its log may not have that member yet.
   */
  mayBeOfAnother(storeId: string): boolean {
    const { neverFounds, joins } = this.#options;
    if (neverFounds || joins?.replaces !== undefined || this.generation) return true;
    if (!this.isTakenIn) return false;
    const { removed = [] } = this.#configuration!;
    return [...nodesOf(this.#configuration!), ...removed].some((one) => one.storeId === storeId);
  }
}
