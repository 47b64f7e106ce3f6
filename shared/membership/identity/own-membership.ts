import type { JoinOptions } from "../../peers/wire/exchange.ts";
import { generationOf, hasNode } from "../../raft/configuration.ts";
import { findMember } from "../../raft/quorum.ts";
import type { Configuration } from "../../raft/types.ts";
import type { NodeOptions } from "../node-options.ts";
import type { SelfOptions } from "./self-introduction.ts";

export interface MembershipOptions extends Pick<SelfOptions, "id" | "storeId">, Pick<NodeOptions, "start"> {
  /** The cluster id that this node stored before its restart; null if there is none. */
  readonly clusterId: string | null;
  /** Whether this node has recently heard from a leader. */
  readonly hasLeader?: () => boolean;
}

/** This node's membership status, according to its own log. */
export class OwnMembership {
  /** The id of this node's cluster, or null until the entry with that id is known to be committed. */
  clusterId: string | null;
  /** A committed configuration names this node. */
  isCommittedMember = false;
  /** How many removed members had this node's id. Null until the entry that added this node is known to be committed. */
  generation: number | null = null;
  /** This node's request to join a cluster, if it makes one. Under auto-join, it follows the plan. */
  joins: JoinOptions | undefined;
  readonly #options: MembershipOptions;
  #configuration: Configuration | null = null;

  constructor(options: MembershipOptions) {
    this.#options = options;
    this.clusterId = options.clusterId;
    const { start } = options;
    if (start?.type === "bootstrap" || start?.type === "join") this.joins = start.joins;
  }

  setConfiguration(configuration: Configuration | null): void {
    this.#configuration = configuration;
    // `generation` may be set only once the entry that added this node is committed. Being a voter proves that, even in an
    // uncommitted configuration, because a node is promoted only after that commit.
    if (configuration && this.#isVoter(configuration))
      this.generation = generationOf(configuration, this.#options.id);
  }

  setCommitted(configuration: Configuration): void {
    this.isCommittedMember = hasNode(configuration, this.#options);
    if (this.isCommittedMember) this.generation = generationOf(configuration, this.#options.id);
  }

  #isVoter(configuration: Configuration): boolean {
    const { id, storeId } = this.#options;
    return findMember(configuration, id)?.storeId === storeId;
  }

  /**
   * Whether this node must repeat its join request, although it has already received a part of the log. That is so if it
   * hears from no leader before its membership is committed: a leader change may have dropped the entry that added it.
   */
  get mustAskAgain(): boolean {
    if (this.isCommittedMember || this.joins === undefined || this.#configuration === null) return false;
    return !this.#isVoter(this.#configuration) && this.#options.hasLeader?.() === false;
  }

  /**
   * Whether this node must ask its peers if it is still a member. A removed learner gets no more messages, so that includes
   * every learner without a leader.
   */
  get doubtsMembership(): boolean {
    return this.mustAskAgain || (this.isLearner && this.#options.hasLeader?.() === false);
  }

  /** The join request that this node's RPCs carry now, if any. */
  get joinRequest(): JoinOptions | undefined {
    if (this.joins === undefined) return undefined;
    // A node that reuses an id keeps asking after it knows the cluster: only the request makes peers tolerate its store id.
    const isAsking = this.clusterId === null || this.mustAskAgain || this.isReusingId;
    return isAsking ? this.joins : undefined;
  }

  /**
   * Whether this node may be taking over an earlier member's id, and the entry that adds it to the cluster is not committed
   * yet. Until then, peers may still associate the id with the earlier member.
   */
  get isReusingId(): boolean {
    const { joins } = this;
    // Only auto-join names a cluster. It cannot know whether the id was used before.
    const mayReuseId = joins?.replaces === this.#options.id || joins?.cluster !== undefined;
    const isAdded = this.generation !== null;
    return mayReuseId && !isAdded;
  }

  /** This node was started to join a cluster that existed already, or has reused an id. */
  get isJoiner(): boolean {
    const type = this.#options.start?.type;
    const hasReusedId = this.joins?.replaces !== undefined || (this.generation ?? 0) > 0;
    return type === "join" || type === "auto-join" || hasReusedId;
  }

  get isLearner(): boolean {
    const { storeId } = this.#options;
    return this.#configuration?.learners?.some((learner) => learner.storeId === storeId) === true;
  }

  /** Whether this node knows its cluster id and is a voter in that cluster. */
  get isBoundVoter(): boolean {
    return this.clusterId !== null && this.isCommittedMember && !this.isLearner;
  }
}
