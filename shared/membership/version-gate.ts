import type { RaftLiteError } from "../errors.ts";
import {
  AUTOMATIC_CLUSTER_VERSION,
  CLUSTER_VERSION_WITH_CHANGES,
  CLUSTER_VERSION_WITH_EXPIRY,
  CLUSTER_VERSION_WITH_GROUPS,
  FIRST_CLUSTER_VERSION,
} from "../raft/cluster-version.ts";
import type { NodeId } from "../raft/types.ts";
import type { RaftReader } from "../replica/core.ts";
import type { DurableView } from "../replica/durable-view.ts";
import type { Lifecycle } from "../replica/hibernation.ts";
import type { CatchUp } from "../replica/log/catch-up.ts";
import type { Requirement } from "../replica/messages.ts";
import type { Availability, Outbox, PeerFacts, VersionHold } from "../replica/neighbors.ts";
import type { ReplicaOptions } from "../replica/options.ts";
import type { Policy } from "../replica/policy.ts";
import type { Clock } from "../replica/ports.ts";
import type { Reads } from "../replica/reads/reads.ts";
import {
  clusterVersionTimeoutError,
  clusterVersionUnknownError,
  noExpiryError,
  noLeaderError,
  olderMembersError,
} from "../replica/refusals.ts";
import type { RequestOptions, WaitEnd } from "../replica/requests.ts";
import type { EventHandlers, Service } from "../replica/services.ts";
import { EVERY_TURN, NEVER } from "../replica/services.ts";
import type { Applier } from "../replica/state-machine/applier.ts";
import type { Command } from "../replica/state-machine/command.ts";
import { newerVersion } from "../replica/state-machine/common-version.ts";
import type { MachineKind } from "../replica/state-machine/kind.ts";
import type { Turns } from "../replica/turns.ts";
import type { PeerDirectory } from "./discovery/peer-directory.ts";

interface VersionGateParts {
  readonly applier: Applier;
  readonly availability: Availability;
  readonly catchUp: CatchUp;
  readonly clock: Clock;
  readonly directory: PeerDirectory;
  readonly durable: DurableView;
  readonly id: NodeId;
  readonly kind: MachineKind;
  readonly lifecycle: Lifecycle;
  readonly options: ReplicaOptions;
  readonly outbox: Outbox;
  readonly peerFacts: PeerFacts;
  readonly policy: Policy;
  readonly raft: RaftReader;
  readonly reads: Reads;
  readonly turns: Turns;
}

/** How long a command waits for the leader to find that all members support it. */
const TIMEOUT_MS = 1000;
/**
 * A refusal needs at least this wait. In a shorter one, the leader may not even have received the request to raise the
 * cluster version.
 */
const MIN_WAIT_MS = 400;
/** How soon a held command notices that a leader has appeared. */
const LEADER_POLL_MS = 100;

/** A held command's request to one leader, or its wait for a leader. */
interface Inquiry {
  readonly leader: NodeId | null;
  readonly since: number;
  /** The result of `#confirmCurrent`, if that began early. */
  isCurrent?: Promise<boolean>;
}

/**
 * Holds back client commands that need a higher cluster version or state machine version than the cluster has, and asks the
 * leader to raise it. The commands wait briefly before they are rejected, because a new leader learns the members' versions
 * within moments.
 */
export class VersionGate implements VersionHold, Service {
  pollAt: number = NEVER;
  readonly on: EventHandlers = { configuration: () => this.#wakeAll(), versionRaised: () => this.#wakeAll() };
  readonly #parts: VersionGateParts;
  readonly #knownClusterVersion: number;
  /** Maps each held command's wake-up function to the cluster version that the command needs. */
  readonly #waiting = new Map<() => void, number | undefined>();

  constructor(parts: VersionGateParts) {
    this.#parts = parts;
    this.#knownClusterVersion = parts.kind.knownClusterVersion;
  }

  mustWait(command: Command, request: RequestOptions): boolean {
    return this.#requirementOf(command, request) !== null;
  }

  /**
   * Returns the cluster or state machine version that the command needs and the cluster lacks, or null. Only applied values
   * count: a new leader could replace an uncommitted entry that raises them, and would then misread the command.
   */
  #requirementOf(command: Command, { call }: RequestOptions): Requirement | null {
    const { options, applier, kind } = this.#parts;
    const { stateMachine } = options;
    const applied = applier.clusterVersion;
    // Skip `levelOf`, which may parse the command, once the cluster version is final for this program.
    const mayRise =
      applied <= AUTOMATIC_CLUSTER_VERSION ||
      (applied !== CLUSTER_VERSION_WITH_CHANGES && applied < this.#knownClusterVersion);
    const named = mayRise ? stateMachine.levelOf?.(command.schema, command.bytes) : undefined;
    // At its highest cluster version a program needs no other, except that a wrapper around the store may pass on an expiring
    // put.
    const ofCommand =
      applied < this.#knownClusterVersion || named === CLUSTER_VERSION_WITH_EXPIRY ? named : undefined;
    const clusterVersion = Math.max(
      ofCommand ?? FIRST_CLUSTER_VERSION,
      call === undefined ? FIRST_CLUSTER_VERSION : CLUSTER_VERSION_WITH_GROUPS,
    );
    // Only the leader runs the handlers of a state machine that has `costs`, so the others need not know the command.
    const version = kind.costs !== undefined ? null : newerVersion(stateMachine, command, applier.version);
    if (clusterVersion <= applied && version === null) return null;
    return {
      ...(clusterVersion > applied && { level: clusterVersion }),
      ...(version !== null && { stateMachineVersion: version }),
    };
  }

  /**
   * Asks the leader to raise the cluster or state machine version. Normally the leader delays that for nodes in the peer
   * list that have never appeared, because their release is unknown. This request ends that delay.
   */
  #ask(leader: NodeId, requirement: Requirement): void {
    const { id, outbox, turns } = this.#parts;
    const request = { type: "LevelRequest", from: id, to: leader, ...requirement } as const;
    if (leader === id) turns.enqueue(request);
    else outbox.post(request);
    turns.schedule();
  }

  async hold(command: Command, options: RequestOptions): Promise<number> {
    const { applier, clock, directory, policy, raft, reads } = this.#parts;
    const deadline = clock.now() + options.timeoutMs;
    const clusterVersion = this.#requirementOf(command, options)?.level ?? FIRST_CLUSTER_VERSION;
    if (clusterVersion === CLUSTER_VERSION_WITH_EXPIRY && this.#knownClusterVersion < clusterVersion)
      throw noExpiryError();
    if (raft.quiet && clusterVersion > AUTOMATIC_CLUSTER_VERSION)
      directory.versions.forgetWithout(clusterVersion);
    const check = policy.checkBefore?.(clusterVersion);
    if (check) {
      await reads.read(options);
      const isRepeat =
        options.call !== undefined && applier.dedup.calls.indexOf(options.call.id) !== undefined;
      if (isRepeat || !this.mustWait(command, options)) return Math.max(1, deadline - clock.now());
      check();
    }
    return await this.#awaitRaise(command, options, deadline);
  }

  /** Asks the leader for the version that the command needs, until the cluster has it or there is no reason to wait. */
  async #awaitRaise(command: Command, options: RequestOptions, deadline: number): Promise<number> {
    const { clock, durable, turns } = this.#parts;
    let inquiry: Inquiry | undefined;
    for (;;) {
      turns.wake();
      const { leader } = durable.view;
      const requirement = this.#requirementOf(command, options);
      const clusterVersion = requirement?.level;
      if (leader !== null && requirement !== null) this.#ask(leader, requirement);
      if (this.#isInVain(clusterVersion)) throw this.#refusal(clusterVersion);
      if (inquiry?.leader !== leader) inquiry = { leader, since: clock.now() };

      const end = await this.#waitForChange(clusterVersion, inquiry, deadline);
      const timeoutMs = deadline - clock.now();
      if (!this.mustWait(command, options) && timeoutMs > 0) return timeoutMs;
      // Ask again after a wake-up, and after a wait that was too short to tell.
      if (end !== "timeout" || (timeoutMs > 0 && this.#mayStillRise(inquiry))) continue;

      if (!this.mustWait(command, options)) throw this.#timeoutError(leader);
      await this.#checkMayRefuse(clusterVersion, inquiry, deadline);
      if (this.mustWait(command, options)) throw this.#refusal(clusterVersion);
      return Math.max(1, deadline - clock.now());
    }
  }

  /** Older members are blamed only if this node's view is known to be current. Otherwise this throws a timeout. */
  async #checkMayRefuse(
    clusterVersion: number | undefined,
    inquiry: Inquiry,
    deadline: number,
  ): Promise<void> {
    const { leader, since, isCurrent } = inquiry;
    if (leader === null || this.#isLagging) throw this.#timeoutError(leader);
    if (clusterVersion === CLUSTER_VERSION_WITH_EXPIRY && this.#isTooSoonToRefuse(leader, since))
      throw clusterVersionTimeoutError(leader);
    if (!(await (isCurrent ?? this.#confirmCurrent(leader, deadline)))) throw this.#timeoutError(leader);
  }

  #waitForChange(clusterVersion: number | undefined, inquiry: Inquiry, deadline: number): Promise<WaitEnd> {
    const { leader } = inquiry;
    const leftMs = deadline - this.#parts.clock.now();
    // The wait may leave too little time for the read, so they run side by side.
    if (leader !== null && leftMs < 2 * TIMEOUT_MS)
      inquiry.isCurrent ??= this.#confirmCurrent(leader, deadline);
    const waitMs = Math.min(leftMs, leader === null ? LEADER_POLL_MS : TIMEOUT_MS);
    return this.#parts.reads.wait((wake) => this.#subscribe(wake, clusterVersion), { waitMs });
  }

  /** Whether a higher version is in this node's log and about to be applied, or may be in entries that it has yet to receive. */
  get #isLagging(): boolean {
    const { applier, catchUp, directory } = this.#parts;
    return directory.versions.isAbove(applier.clusterVersion, applier.version) || catchUp.problem !== null;
  }

  /** Whether another wait is worthwhile: this node lags, the leader has not been asked, or it still waits for a member. */
  #mayStillRise({ leader, since }: Inquiry): boolean {
    const { clock, durable, lifecycle, raft } = this.#parts;
    if (this.#isLagging || leader === null || leader !== durable.view.leader) return true;
    return (
      lifecycle.waitsBrieflyForMembers && clock.now() < since + raft.electionTimeoutMs() + TIMEOUT_MS / 2
    );
  }

  #timeoutError(leader: NodeId | null): RaftLiteError {
    const { availability, catchUp } = this.#parts;
    if (leader !== null)
      return clusterVersionUnknownError(leader, catchUp.problem ?? availability.whyNoAnswer());
    const message = "timed out waiting for a leader; the command was not carried out";
    return noLeaderError(message, "none", availability.whyNoLeader());
  }

  /**
   * Resolves with whether this node's cluster version is the cluster's. A follower does not know that it is behind if it is
   * cut off, or lags by less than an election timeout, so it waits for a linearizable read. Never rejects.
   */
  async #confirmCurrent(leader: NodeId, deadline: number): Promise<boolean> {
    const { clock, id, reads } = this.#parts;
    if (leader === id) return true;
    return await reads.confirmLeader(deadline - clock.now());
  }

  /** `clusterVersion` is undefined if the command needs only a higher state machine version. */
  #refusal(clusterVersion: number | undefined): RaftLiteError {
    const { directory, durable } = this.#parts;
    if (clusterVersion === undefined) return olderMembersError(null);
    return olderMembersError(directory.versions.whyBelow(clusterVersion, durable.view.leader));
  }

  /**
   * The members that are known to lack `clusterVersion`. A node that lacks entries names none: the cluster version may have risen
   * without them.
   */
  #membersWithout(clusterVersion: number): NodeId[] {
    const older = this.#parts.directory.versions.membersWithout(clusterVersion);
    return older.length > 0 && this.#parts.catchUp.lacksEntries ? [] : older;
  }

  /**
   * Whether an expiring put has timed out before the leader could raise the cluster version, with no sign of a member that
   * prevents it. Only the leader hears from all members, so only there is an unknown member such a sign.
   */
  #isTooSoonToRefuse(leader: NodeId, askedAt: number): boolean {
    const { id, clock } = this.#parts;
    const { versions } = this.#parts.directory;
    if (clock.now() >= askedAt + MIN_WAIT_MS) return false;
    return leader === id
      ? versions.allSupport(CLUSTER_VERSION_WITH_EXPIRY)
      : versions.membersWithout(CLUSTER_VERSION_WITH_EXPIRY).length === 0;
  }

  #subscribe(wake: () => void, clusterVersion: number | undefined): () => void {
    this.#waiting.set(wake, clusterVersion);
    this.pollAt = EVERY_TURN;
    return () => this.#waiting.delete(wake);
  }

  /**
   * Whether a member still runs the earlier program or release, so that a command that needs `clusterVersion` is rejected at once: a
   * deployment takes minutes, and waiting would not help. For an expiry that member must be known to be up, because the
   * leader raises the cluster version without one that has long been silent.
   */
  #isInVain(clusterVersion = FIRST_CLUSTER_VERSION): boolean {
    if (clusterVersion <= AUTOMATIC_CLUSTER_VERSION) return false;
    const older = this.#membersWithout(clusterVersion);
    if (clusterVersion === CLUSTER_VERSION_WITH_CHANGES) return older.length > 0;
    const { durable, id, peerFacts } = this.#parts;
    const { leader } = durable.view;
    return older.some((member) => (leader === id ? peerFacts.canReach(member) : member === leader));
  }

  /**
   * Wakes the held commands that wait in vain, so that they are rejected without waiting for their timeout. A leader that has
   * just started may learn a member's cluster version only after it has held a command.
   */
  poll(): void {
    if (this.#waiting.size === 0) this.pollAt = NEVER;
    if (!this.#isInVain(this.#knownClusterVersion)) return;
    for (const [wake, clusterVersion] of [...this.#waiting])
      if (clusterVersion === this.#knownClusterVersion) wake();
  }

  /** Wakes the held commands after a configuration change, which may have raised a version that they need. */
  #wakeAll(): void {
    for (const wake of [...this.#waiting.keys()]) wake();
  }
}
