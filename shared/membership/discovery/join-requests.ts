import type { ExchangeRequest } from "../../peers/wire/exchange.ts";
import { FIRST_CLUSTER_VERSION } from "../../raft/cluster-version.ts";
import { findNode, hasNode } from "../../raft/configuration.ts";
import type { Learner, NodeId, StepResult } from "../../raft/types.ts";
import type { CoreRequests, RaftReader } from "../../replica/core.ts";
import type { Clock } from "../../replica/ports.ts";
import type { Turns } from "../../replica/turns.ts";
import type { LogStore } from "../../storage/log-store.ts";
import { hasOpenSlot, isInConfiguration } from "../admission/checks.ts";
import { joinRefusal, joinRefused } from "../admission/join-checks.ts";
import type { PeerRefusal } from "../identity/peer-refusals.ts";
import type { NodeOptions } from "../node-options.ts";
import { asSeenFrom } from "./durable-object-addresses.ts";
import type { AddressProbe, MemberAddress } from "./member-addresses.ts";
import { candidatesOf, correctionsFor, OutdatedAddresses } from "./member-addresses.ts";
import type { PeerDirectory } from "./peer-directory.ts";
import { wakeForSender } from "./waking.ts";

interface JoinParts {
  readonly clock: Clock;
  readonly core: CoreRequests;
  readonly id: NodeId;
  readonly log: LogStore;
  readonly options: NodeOptions;
  readonly raft: RaftReader;
  readonly turns: Turns;
}

/** A node that has not answered at any of its addresses for this long is refused. A DNS lookup may take a while. */
const UNREACHED_MS = 10_000;
/**
 * How long a joining node's address counts as verified. The node repeats its request once a second. The expiry keeps the
 * leader from removing a member in favour of a node that is gone.
 */
const CONFIRMED_MS = 3000;
const MAX_APPLICANTS = 32;

/** One incarnation of a node that asks to join. */
interface Applicant {
  readonly request: ExchangeRequest;
  readonly since: number;
  isProbing: boolean;
  /** The configuration changes to make for the joining node. Null until the node has responded to a probe. */
  confirmed: {
    readonly learner: Learner;
    readonly corrections: readonly MemberAddress[];
    readonly until: number;
  } | null;
  refusal: PeerRefusal | null;
}

/**
 * Handles senders that do not have the cluster's log yet. The leader adds a node after it has answered at the address that
 * will be stored. Other members reply with the leader's address.
 */
export class JoinRequests {
  readonly #parts: JoinParts;
  readonly #directory: PeerDirectory;
  readonly #probe: AddressProbe;
  readonly #outdated: OutdatedAddresses;
  /** The nodes that ask to join, by store id. */
  readonly #applicants = new Map<string, Applicant>();

  constructor(parts: JoinParts, directory: PeerDirectory, probe: AddressProbe) {
    this.#parts = parts;
    this.#directory = directory;
    this.#probe = probe;
    this.#outdated = new OutdatedAddresses(parts, directory, probe);
  }

  /** Handles a possible join request. Only a leader rejects one. `from` is the sender's IP address. */
  consider(
    request: ExchangeRequest,
    from: string | undefined,
  ): { readonly leaderAt?: string; readonly refused: PeerRefusal | null } {
    const parts = this.#parts;
    const directory = this.#directory;
    const { raft } = parts;
    if (directory.clusterId === null) return { refused: null };
    const missed = missedBy(parts, directory, request);
    if (request.joins === undefined && missed === null) return { refused: null };
    const isExpected =
      isInConfiguration(request, directory.known.configuration) ||
      (request.joins?.cluster === undefined && mayClaimSlot(directory, request.id));
    const refused = isExpected ? null : joinRefusal(raft.configuration!, request);
    if (raft.role === "Leader") {
      const refusal = isExpected || refused !== null ? refused : this.#dialBack(request, from);
      // A refused node must not keep the cluster awake.
      if (refusal === null) parts.turns.wake();
      return { refused: refusal };
    }
    if (refused === null) wakeForSender(parts, directory, request);
    const named = raft.leader ?? missed;
    const leaderAt = named === null ? null : directory.known.addressOf(named);
    return {
      refused: null,
      ...(leaderAt !== null && { leaderAt: asSeenFrom(request.to, parts.id, leaderAt) }),
    };
  }

  /** Probes the joining node at its possible addresses. Returns the rejection that earlier probes have led to, or null. */
  #dialBack(request: ExchangeRequest, from: string | undefined): PeerRefusal | null {
    const { id, storeId } = request;
    const candidates = candidatesOf(this.#directory, request, from);
    if (candidates.length === 0)
      return joinRefused(id, "it did not advertise an address; start it with --advertise URL");
    let applicant = this.#applicants.get(storeId);
    if (applicant === undefined || !isSameApplication(applicant.request, request)) {
      applicant = {
        request,
        since: this.#parts.clock.now(),
        isProbing: false,
        confirmed: null,
        refusal: null,
      };
      this.#applicants.set(storeId, applicant);
      const [oldest] = this.#applicants.keys();
      if (this.#applicants.size > MAX_APPLICANTS) this.#applicants.delete(oldest!);
    }
    if (!applicant.isProbing)
      this.#confirm(applicant, candidates).catch((error) => this.#parts.turns.fail(error));
    return applicant.refusal;
  }

  async #confirm(applicant: Applicant, candidates: readonly string[]): Promise<void> {
    const parts = this.#parts;
    const { id, storeId, joins, to } = applicant.request;
    const problems: string[] = [];
    applicant.isProbing = true;
    for (const address of candidates) {
      const problem = await this.#probe(address, storeId);
      if (problem !== null) {
        problems.push(`${address} ${problem}`);
        continue;
      }
      const corrections = await correctionsFor(to, parts, this.#directory, this.#probe);
      const { replaces, stays } = joins ?? {};
      const learner = {
        id,
        storeId,
        address,
        ...(replaces && replaces !== id && { replaces }),
        ...(stays && { stays }),
      };
      applicant.confirmed = { learner, corrections, until: parts.clock.now() + CONFIRMED_MS };
      applicant.refusal = null;
      parts.turns.schedule();
      break;
    }
    applicant.isProbing = false;
    if (problems.length < candidates.length || parts.clock.now() < applicant.since + UNREACHED_MS) return;
    const advice = "start it with --advertise URL, using a URL that reaches its --port";
    applicant.refusal = joinRefused(
      id,
      `leader ${parts.id} cannot reach it: ${problems.join(", ")}; ${advice}`,
    );
  }

  /**
   * On the leader: advances the join of each node whose address is verified, and stores the address of a member that has
   * moved.
   */
  poll(now: number): void {
    const { core, raft } = this.#parts;
    for (const applicant of this.#applicants.values()) this.#advance(applicant, now);
    if (raft.quiet || this.#directory.versions.inForce === FIRST_CLUSTER_VERSION) return;
    const moved = this.#outdated.next(raft.configuration!, now);
    if (moved !== undefined) core.setAddress(moved, now);
    else if (this.#outdated.hasPendingAddressCheck) core.stayAwake(now);
  }

  #advance(applicant: Applicant, now: number): void {
    const { core, raft } = this.#parts;
    const { request, confirmed } = applicant;
    const configuration = raft.configuration!;
    if (hasNode(configuration, request)) this.#applicants.delete(request.storeId);
    else if (confirmed !== null && now <= confirmed.until) {
      if (joinRefusal(configuration, request) !== null) return;
      const { id, joins } = request;
      const correction = confirmed.corrections.find(
        (one) => (findNode(configuration, one.id) ?? one).address !== one.address,
      );
      if (findNode(configuration, id) !== undefined) {
        if (joins?.replaces === id) applicant.refusal = removalRefusal(id, core.removeMember(id, now));
      } else if (correction !== undefined) {
        core.setAddress(correction, now);
      } else {
        core.addLearner(confirmed.learner, now);
      }
    }
  }
}

/**
 * Whether the node may take an unclaimed voter slot: such a slot exists, and the node is in the peer list but not yet a
 * member.
 */
function mayClaimSlot({ known, bootstrap }: PeerDirectory, id: NodeId): boolean {
  const isListed = known.list.all.some(({ expectedId, found }) => expectedId === id || found?.id === id);
  return hasOpenSlot(known.configuration) && isListed && !bootstrap.isMember(id);
}

/**
 * Whether two join requests have the same incarnation and options. A Durable Object keeps its incarnation across a
 * deployment, which may change its options.
 */
function isSameApplication(known: ExchangeRequest, { run, joins }: ExchangeRequest): boolean {
  return (
    known.run === run && known.joins?.replaces === joins?.replaces && known.joins?.stays === joins?.stays
  );
}

function removalRefusal(id: NodeId, result: StepResult): PeerRefusal | null {
  if (result.accepted) return null;
  const first = `the existing member ${id} must be removed first, but`;
  if (result.reason === "last-voter")
    return joinRefused(id, `${first} it is the last voter; give the new node a different ID`);
  if (result.reason !== "no-majority") return null;
  return joinRefused(id, `${first} the other reachable voters are not a majority; start one of them first`);
}

/**
 * Returns a later-joined member that the sender must be told about, or null. An initial member that does not know its
 * cluster id yet accepts messages only from nodes that it has discovered. The result is the leader or, without a leader, a
 * random such voter, because that voter may be the only one that can win an election.
 */
function missedBy(parts: JoinParts, directory: PeerDirectory, request: ExchangeRequest): NodeId | null {
  if (request.clusterId !== null || !isInConfiguration(request, directory.known.configuration)) return null;
  const { raft, log, options } = parts;
  const voters = directory.known.memberIds();
  if (raft.leader === null && !voters.includes(request.id)) return null;
  // Check the first configuration as well as the peer list. This node may have been restarted with a list that includes
  // later voters, which the sender's list lacks.
  const initialMembers = log.configurations[0]?.configuration.slots ?? [];
  const mayBeMissed = (id: NodeId) =>
    !directory.known.isInPeerList(id) || !initialMembers.some((slot) => slot.id === id);
  const later = (raft.leader === null ? voters : [raft.leader]).filter(
    (id) => id !== parts.id && id !== request.id && mayBeMissed(id),
  );
  return later[later.length > 1 ? options.host.random32() % later.length : 0] ?? null;
}
