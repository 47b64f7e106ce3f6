import { RaftLiteError } from "../errors.ts";
import type { PeerGate, ReplyVerdict, RequestVerdict, RpcEnd } from "../peers/collaborators.ts";
import type { RpcClient } from "../peers/rpc-client.ts";
import type { ExchangeRequest, Introduction, RequestHead, ResponseHead } from "../peers/wire/exchange.ts";
import type { LogIndex, NodeId } from "../raft/types.ts";
import type { Fingerprint, NodeMessage } from "../replica/messages.ts";
import type { PeerRecords } from "../storage/peer-records.ts";
import type { RpcVerdict } from "./admission/checks.ts";
import type { PeerAdmission } from "./discovery/peer-admission.ts";
import type { PeerDirectory } from "./discovery/peer-directory.ts";
import type { DivergenceDetector } from "./identity/divergence-detector.ts";
import type { PeerRefusal } from "./identity/peer-refusals.ts";
import { unreadableRefusal } from "./identity/peer-refusals.ts";

interface GateParts {
  readonly admission: PeerAdmission;
  readonly directory: PeerDirectory;
  readonly divergence: DivergenceDetector;
  readonly id: NodeId;
  readonly peerRecords: PeerRecords;
  readonly rpc: RpcClient;
}

/** Applies `PeerAdmission`'s decisions to the RPCs of this node, and confirms senders that may be clones. */
export class Gate implements PeerGate {
  /** Called when a leader's RPC is refused, because this node cannot reach that leader to confirm it. */
  onUnconfirmedLeader: (leader: NodeId) => void = () => undefined;
  readonly #parts: GateParts;

  constructor(parts: GateParts) {
    this.#parts = parts;
  }

  introduction(): Introduction {
    return this.#parts.directory.introduction();
  }

  addressOf(id: NodeId): string | null {
    return this.#parts.directory.known.addressOf(id);
  }

  storeIdOf(id: NodeId): string | null {
    return this.#parts.directory.known.storeIdOf(id);
  }

  isMember(id: NodeId): boolean {
    return this.#parts.directory.bootstrap.isMember(id);
  }

  get isQuarantined(): boolean {
    return this.#parts.peerRecords.problem !== null;
  }

  fingerprintAt(index: LogIndex): Fingerprint | undefined {
    return this.#parts.divergence.fingerprintAt(index);
  }

  mayReachCore(message: NodeMessage): boolean {
    return this.#parts.directory.mayReachCore(message);
  }

  recordOutcome(peer: NodeId, reached: boolean): void {
    this.#parts.directory.known.moved.recordOutcome(peer, reached);
  }

  expectReply(head: RequestHead, peer: NodeId | null, hasMessages: boolean): (end: RpcEnd) => ReplyVerdict {
    const { admission, directory } = this.#parts;
    const { discoveries } = directory.discovery;
    return (end) => {
      if (end.type === "exchange") return admission.admitResponse(head, end.response, peer);
      const { status } = end.reply;
      // Treat some errors as a missing response, because they do not mean that the peer rejects this node. A 5xx or 429 comes
      // from a stopping or overloaded node, or from a proxy. And if the RPC carried messages or padding, any error but an
      // explicit refusal may be about that content.
      const hasContent = hasMessages || head.padding !== undefined;
      if (status >= 500 || status === 429 || (hasContent && end.type !== "refusal"))
        directory.discovery.recordNoAnswer(head.to, discoveries);
      else if (end.type === "unreadable")
        admission.recordRefusal(peer, head.to, unreadableRefusal(head.to, end.error));
      else admission.recordRefusedBy(peer, head.to, end.reply);
      return "drop";
    };
  }

  admit(rpc: ExchangeRequest, from: string | undefined): RequestVerdict {
    const verdict = this.#parts.admission.admitRpc(rpc, from);
    if (verdict === null) return { type: "part" };
    const extra = verdict.hint;
    switch (verdict.type) {
      case "deliver":
        return { type: "deliver", extra };
      case "ask-back":
        return { type: "confirm", extra, confirmation: this.#askBack(rpc) };
      case "refuse":
        return { type: "refuse", error: this.#errorOf(verdict.refusal) };
      case "introduce":
        return introduce(verdict, rpc.id, extra);
    }
  }

  /** Asks the member's own address whether it knows the sender's incarnation. Resolves with null if it is confirmed. */
  async #askBack(request: ExchangeRequest): Promise<RaftLiteError | null> {
    const { admission, id: self, rpc } = this.#parts;
    const { id, storeId, run, messages } = request;
    const reached = await this.ask(id, rpc.rpcTimeoutMs / 2, storeId, run);
    const verdict = admission.admitAfterAskBack(request);
    if (verdict.type === "refuse") return this.#errorOf(verdict.refusal);
    if (verdict.type === "deliver" && !rpc.isClosed) return null;
    if (!reached && messages.some(({ type }) => type === "AppendEntries")) this.onUnconfirmedLeader(id);
    const message = `node ${self} could not reach node ${id} to verify that it sent this RPC`;
    return new RaftLiteError("not-confirmed", message, { status: 503 });
  }

  /**
   * Sends an empty RPC to a member. Resolves with whether that member itself responded. `asksFor` is an incarnation that has
   * sent an RPC in the member's name, which the member must confirm or deny.
   */
  async ask(
    id: NodeId,
    timeoutMs: number,
    storeId: string | null = this.storeIdOf(id),
    asksFor?: string,
  ): Promise<boolean> {
    const { known } = this.#parts.directory;
    const address = known.addressOf(id);
    if (address === null) return false;
    const askAt = (to: string) =>
      this.#parts.rpc.exchange(to, timeoutMs, { peer: id, storeId, asksFor }).catch(() => false);
    const stored = asksFor === undefined ? null : known.untriedStoredAddressOf(id);
    const atStored = stored === null ? null : askAt(stored);
    const reached = await askAt(address);
    // Failures make this node switch to the address that the sender has announced, and the sender may be a clone. So before
    // recording this failure, wait for the response from the member's stored address. If the real member is there, it
    // reports the clone first.
    if (!reached && atStored !== null) await atStored;
    known.moved.recordOutcome(id, reached);
    return reached;
  }

  #errorOf({ code, message }: PeerRefusal): RaftLiteError {
    // The rejection includes the cluster id: a sender without a cluster must learn that one exists, or it may found another.
    const { clusterId } = this.#parts.directory;
    return new RaftLiteError(code, message, { status: 403, details: { clusterId } });
  }
}

/** The reply names the sender as a peer only if it has passed `checkSender`. Its header may tell the sender the reason. */
function introduce(
  { reason }: Extract<RpcVerdict, { type: "introduce" }>,
  sender: NodeId,
  extra: Partial<ResponseHead> | undefined,
): RequestVerdict {
  switch (reason) {
    case "no-slot":
      return { type: "introduce", peer: null, extra: { ...extra, noPlace: true } };
    case "meant-for-another":
    case "own-rpc":
    case "id-still-taken":
    case "sender-not-accepted":
      return { type: "introduce", peer: null, extra };
    case "asks-for-clone":
      return { type: "introduce", peer: sender, extra: { ...extra, denied: true } };
    case "new-incarnation":
    case "no-messages":
      return { type: "introduce", peer: sender, extra };
  }
}
