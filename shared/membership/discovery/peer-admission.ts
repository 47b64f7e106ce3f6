import type { ExchangeRequest, ExchangeResponse, RequestHead } from "../../peers/wire/exchange.ts";
import type { NodeId } from "../../raft/types.ts";
import type { RaftReader } from "../../replica/core.ts";
import type { Lifecycle } from "../../replica/hibernation.ts";
import type { NodeReporter } from "../../replica/observe/node-reporter.ts";
import type { TransportReply } from "../../replica/ports.ts";
import type { RpcVerdict } from "../admission/checks.ts";
import {
  checkHistory,
  checkIncarnation,
  checkMembership,
  checkRequester,
  checkSender,
  checkSurvey,
  isInConfiguration,
} from "../admission/checks.ts";
import { withFittingAdvice } from "../identity/auto-join-advice.ts";
import type { PeerRefusal } from "../identity/peer-refusals.ts";
import { expectedIdRefusal, REMOVED, refusalBy } from "../identity/peer-refusals.ts";
import type { RollbackDetector } from "../identity/rollback-detector.ts";
import type { NodeOptions } from "../node-options.ts";
import type { Dialing } from "./dialing.ts";
import type { JoinRequests } from "./join-requests.ts";
import type { PeerDirectory } from "./peer-directory.ts";
import type { Waker } from "./waking.ts";

interface AdmissionParts {
  readonly dialing: Dialing;
  readonly directory: PeerDirectory;
  readonly id: NodeId;
  readonly joinRequests: JoinRequests;
  readonly lifecycle: Lifecycle;
  readonly options: NodeOptions;
  readonly raft: RaftReader;
  readonly reporter: NodeReporter;
  readonly rollbackDetector: RollbackDetector;
  readonly waker: Waker;
}

/** The decision on an incoming RPC, with the addresses of other members (`hint`) if the sender may need them. */
export type VerdictWithHint = RpcVerdict & {
  readonly hint?: Pick<ExchangeResponse, "leaderAt" | "storedLeader" | "sightings">;
};

/**
 * Runs the checks of admission/checks.ts on requests and responses. It supplies their input, records what a peer reports
 * once the peer has passed the relevant checks, and logs rejections.
 */
export class PeerAdmission {
  readonly #parts: AdmissionParts;
  readonly #directory: PeerDirectory;
  readonly #detector: RollbackDetector;

  constructor(parts: AdmissionParts) {
    this.#parts = parts;
    this.#directory = parts.directory;
    this.#detector = parts.rollbackDetector;
  }

  /**
   * Returns the verdict on an incoming RPC. `from` is the sender's IP address, if known. Returns null for a part of a split
   * RPC that has passed steps 1 and 2. The whole RPC is checked when its last part has arrived.
   */
  admitRpc(rpc: ExchangeRequest, from: string | undefined): VerdictWithHint | null {
    this.#directory.recordGeneration(rpc, from);
    const self = this.#directory.admissionFacts(rpc);
    const surveyed = rpc.surveys && checkSurvey(rpc, self);
    if (surveyed) return surveyed;
    const identityRefusal = checkRequester(rpc, self);
    if (identityRefusal !== null) return this.#act(rpc, { type: "refuse", refusal: identityRefusal });
    const history = this.#detector.compare(rpc);
    const refusal = checkHistory(rpc, history);
    if (refusal !== null) {
      // A clone may have replaced the member at its address by now. A follower finds that out only by asking there again.
      if (history.cloneRuns?.some((run) => run === rpc.run))
        this.#directory.discovery.setIncarnationKnown(rpc.storeId, false);
      return this.#act(rpc, { type: "refuse", refusal });
    }
    if (rpc.part !== undefined) return null;
    const join = this.#parts.joinRequests.answer(rpc, from);
    const joinRefusal = join.type === "refuse" ? join.refusal : null;
    const verdict = this.#act(rpc, checkMembership(rpc, self, joinRefusal) ?? this.#admitMessages(rpc, from));
    if (join.type === "redirect") return { ...verdict, hint: { leaderAt: join.leaderAt } };
    const mayLackLeader = rpc.messages.length === 0 || rpc.messages[0]!.type === "RequestVote";
    if (!mayLackLeader || !this.#directory.known.isIdentified(rpc)) return verdict;
    return this.#withSightings(this.#withLeader(verdict, rpc), rpc.id);
  }

  #withSightings(verdict: VerdictWithHint, sender: NodeId): VerdictWithHint {
    const sightings = this.#directory.known.clues.sightingsFor(sender);
    return sightings.length === 0 ? verdict : { ...verdict, hint: { ...verdict.hint, sightings } };
  }

  /**
   * Names the leader to a member that is not at its stored address. If the leader has moved too, neither can reach the
   * other, and the member does not receive the entry with the leader's new address. Other members get only the address,
   * because a protected node must know the machine of a leader that joined while it was away.
   */
  #withLeader(verdict: RpcVerdict, { id: sender, clusterId, joins }: ExchangeRequest): VerdictWithHint {
    const { known } = this.#directory;
    const leaderId = this.#parts.raft.leader;
    if (leaderId === null || leaderId === sender || leaderId === this.#parts.id) return verdict;
    const announced = known.clues.announcedBy(sender);
    const leaderAt = known.storedAddressOf(leaderId);
    if (leaderAt === null) return verdict;
    const hasMoved = announced !== null && announced !== known.storedAddressOf(sender);
    const hint = {
      ...(clusterId !== null && joins === undefined && { leaderAt }),
      ...(hasMoved && { storedLeader: { id: leaderId, address: leaderAt } }),
    };
    return { ...verdict, hint };
  }

  /** Runs admission steps 4 and 5, which check the sender and its incarnation. */
  #admitMessages(rpc: ExchangeRequest, from: string | undefined): RpcVerdict {
    const directory = this.#directory;
    // Recording the introduction may set this node's cluster id or reveal a new member's store id, so the facts are read
    // afterwards.
    directory.recordIntroduction(rpc);
    directory.recordRpc(rpc, rpc.to, from);
    const self = directory.admissionFacts(rpc);
    if (rpc.messages.length === 0) this.#parts.waker.wakeForDiscovery(rpc);
    const isTrusted = this.#parts.lifecycle.keepsIncarnation && isInConfiguration(rpc, self.configuration);
    return checkSender(rpc, self) ?? checkIncarnation(rpc, self, this.#detector.examine(rpc, isTrusted));
  }

  /** Performs a verdict's side effects on this node, such as logging. It does not send the reply. */
  #act(rpc: ExchangeRequest, verdict: RpcVerdict): RpcVerdict {
    if ("refusal" in verdict) this.#report(rpc.id, null, verdict.refusal);
    else if (verdict.type === "deliver") this.#detector.recordHeld(rpc);
    else if (verdict.type === "introduce") {
      if (verdict.reason === "new-incarnation")
        this.#directory.discovery.setIncarnationKnown(rpc.storeId, false);
      if (verdict.reason === "new-incarnation" || verdict.reason === "sender-not-accepted")
        this.#parts.dialing.askSoon();
    }
    return verdict;
  }

  /**
   * Checks an RPC again after the attempt to confirm its sender at the member's known address. The sender's id may have
   * passed to another member meanwhile. Returns `ask-back` if the incarnation is still unconfirmed.
   */
  admitAfterAskBack(rpc: ExchangeRequest): RpcVerdict {
    const refusal = this.#directory.refusalOf(rpc, null) ?? checkHistory(rpc, this.#detector.compare(rpc));
    if (refusal !== null) return this.#act(rpc, { type: "refuse", refusal });
    return { type: this.#detector.isKnownIncarnation(rpc) ? "deliver" : "ask-back" };
  }

  /**
   * Checks the response to this node's `rpc`. `peer` is the addressed member, or null for a discovery request. Returns
   * `no-peer` if the response is valid but comes from this node itself or from an unidentified node.
   */
  admitResponse(
    rpc: RequestHead,
    response: ExchangeResponse,
    peer: NodeId | null,
  ): "deliver" | "drop" | "no-peer" {
    const directory = this.#directory;
    const detector = this.#detector;
    const { id, storeId } = response;
    const address = rpc.to;
    const refusal = directory.recordAnswer(address, response) ?? expectedIdRefusal(peer, id, address);
    if (refusal !== null) {
      this.#report(id, address, refusal);
      return "drop";
    }
    if (response.leaderAt !== undefined) directory.recordLeaderAt(response.leaderAt);
    if (id === this.#parts.id || !directory.known.isIdentified(response)) return "no-peer";
    if (directory.known.isStoredAddress(response, address) || directory.known.usualAddressOf(id) === address)
      detector.recordAtUsualAddress(response);
    const copyRefusal = checkHistory(response, detector.compare(response));
    if (copyRefusal !== null) {
      directory.known.moved.recordCopy(id, address);
      this.recordRefusal(id, address, copyRefusal);
      return "drop";
    }
    if (this.#parts.lifecycle.keepsIncarnation) detector.trustIncarnation(response);
    else detector.recordAnswer(response, rpc);
    if (!detector.isKnownIncarnation(response)) return "drop";
    directory.discovery.setIncarnationKnown(storeId, true);
    if (response.storedLeader) directory.known.clues.recordReport(response.storedLeader);
    if (response.sightings) directory.known.clues.recordSightings(id, response.sightings);
    if (response.denied && rpc.asksFor !== undefined) detector.recordClone(storeId, rpc.asksFor);
    return "deliver";
  }

  /** Records that the node at `address` has rejected this node. */
  recordRefusedBy(peer: NodeId | null, address: string, { status, body }: TransportReply): void {
    const detector = this.#detector;
    const { refusal, clusterId } = refusalBy(address, status, body);
    if (refusal.code === REMOVED && clusterId === this.#directory.clusterId) detector.recordRemoval();
    // If this node's data is intact, an `older-copy` rejection must be about the peer's data.
    if (refusal.code === "older-copy" && peer !== null && detector.problem === null)
      detector.recordQuarantine(peer, true);
    this.recordRefusal(peer, address, refusal, clusterId);
  }

  /** Records and logs a refusal in either direction. `clusterId`: that of the node at `address`, if it has named one. */
  recordRefusal(peer: NodeId | null, address: string, refusal: PeerRefusal, clusterId?: string | null): void {
    this.#directory.discovery.recordRefusedBy(address, refusal, clusterId);
    this.#report(peer, address, refusal);
  }

  #report(peer: NodeId | null, address: string | null, refusal: PeerRefusal): void {
    if (this.#detector.isUnproven) return;
    // A quarantined node logs its problem once, not once for each peer.
    const about = this.#detector.problem === null ? { peer, address } : { peer: null, address: null };
    const { options } = this.#parts;
    const message = withFittingAdvice(refusal.message, options.id, options.start?.type === "auto-join");
    this.#parts.reporter.report({ type: "refused", ...about, code: refusal.code, message });
  }
}
