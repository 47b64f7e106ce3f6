import type { Peers } from "../../node/peers.ts";
import { hasPayload } from "../../peers/peer-link.ts";
import { probeReadId } from "../../raft/quiescence.ts";
import type { Message } from "../../raft/types.ts";
import type { ForwardResponse } from "../messages.ts";
import type { LoopEvent, RpcFailed, Uses } from "../node-context.ts";
import type { SnapshotReceiver } from "../snapshots/snapshot-receiver.ts";
import type { SnapshotSender } from "../snapshots/snapshot-sender.ts";
import type { ClientRequests } from "../writes/client-requests.ts";
import type { PersistAndSend } from "./persist-and-send.ts";

type DispatcherContext = Uses<"catchUp" | "lifecycle" | "options" | "raft" | "reporter">;

/** Routes the input of a turn (node-loop.ts): peers' messages, failed RPCs, completed writes and discovered peers. */
export class EventDispatcher {
  readonly #context: DispatcherContext;
  readonly #peers: Peers;
  readonly #clients: ClientRequests;
  readonly #persistAndSend: PersistAndSend;
  readonly #snapshotSender: SnapshotSender;
  readonly #snapshotReceiver: SnapshotReceiver;
  #provisionalKey = "";

  constructor(
    context: DispatcherContext,
    peers: Peers,
    clients: ClientRequests,
    persistAndSend: PersistAndSend,
    snapshotSender: SnapshotSender,
    snapshotReceiver: SnapshotReceiver,
  ) {
    this.#context = context;
    this.#peers = peers;
    this.#clients = clients;
    this.#persistAndSend = persistAndSend;
    this.#snapshotSender = snapshotSender;
    this.#snapshotReceiver = snapshotReceiver;
  }

  /** Passes one event to the core, or to the part of the node that handles it. */
  dispatch(event: LoopEvent, now: number): void {
    const { raft, reporter, options } = this.#context;
    switch (event.type) {
      case "Forward":
        reporter.counters.messages++;
        raft.step({ type: "wake" }, now);
        this.#clients.compatibility.recordSender(event.from);
        this.#clients.router.takeForward(event, now);
        return;
      case "ForwardResponse":
        reporter.counters.messages++;
        this.#clients.commands.recordAnswer(this.#withoutRevocable(event), now);
        return;
      case "RequestVote":
      case "RequestVoteResponse":
      case "AppendEntries":
      case "AppendEntriesResponse":
      case "TimeoutNow":
      case "ReadIndex":
      case "ReadIndexResponse":
        reporter.counters.messages++;
        this.#onMessage(event, now);
        return;
      case "LogsDiffer":
        this.#peers.divergence.take(event);
        return;
      case "MembersRequest":
        this.#clients.members.answer(event, now);
        return;
      case "MembersResponse":
        this.#clients.members.take(event, now);
        return;
      case "RenewRequest":
        this.#clients.renewals.answer(event);
        return;
      case "RenewResponse":
        this.#clients.renewals.recordAnswer(event.call, event.index);
        return;
      case "LevelRequest":
        this.#peers.directory.versions.request(event, now);
        raft.step({ type: "level-needed" }, now);
        return;
      case "SnapshotRequest":
        this.#snapshotSender.answer(event, now);
        return;
      case "SnapshotPart":
        this.#snapshotReceiver.take(event);
        return;
      case "cannot-call":
        this.#peers.rpc.replication.recordReport(event.peer, now);
        return;
      case "rpc-failed":
        this.#onRpcFailed(event, now);
        this.#peers.rpc.replication.recordFailure(event, now);
        return;
      case "persisted":
        this.#persistAndSend.recordDurable(event.number);
        options.recorder?.durable(event.number);
        raft.step(event, now);
        this.#persistAndSend.sendWaiting();
        return;
      default:
        raft.step(event, now);
    }
  }

  /**
   * Removes the "appended" results from the leader's response if the leader can restart within its term. Such a restart may
   * lose appended commands unnoticed. Without the results, this node keeps resending the commands until they are applied.
   * See `Lifecycle.resumesLeadership`.
   */
  #withoutRevocable(response: ForwardResponse): ForwardResponse {
    if (!this.#context.lifecycle.resumesLeadership) return response;
    return { ...response, results: response.results.filter(({ outcome }) => outcome !== "appended") };
  }

  #onMessage(received: Message, now: number): void {
    const { raft, catchUp } = this.#context;
    // The sender was checked when the message was queued. Check it again, because this node may have learned its cluster id
    // since, and the message may belong to another cluster.
    if (!this.#peers.directory.mayReachCore(received)) return;
    const message = this.#peers.divergence.check(received);
    if (message === null) return;
    if (message.type === "ReadIndex") {
      this.#clients.compatibility.recordSender(message.from);
      if (message.readId !== probeReadId) this.#snapshotSender.followerReads++;
    }
    if (message.type === "AppendEntries") this.#clients.compatibility.beforeAppend(message.leaderCommit, now);
    raft.step({ type: "message", message }, now);
    if (message.type === "AppendEntries") catchUp.recordAppend(message, now);
  }

  #onRpcFailed({ peer, messages, neverArrived, isSameLoss }: RpcFailed, now: number): void {
    for (const message of messages) {
      if (message.type === "SnapshotRequest") this.#snapshotReceiver.recordFailure(now);
      if (message.type === "Forward") this.#clients.commands.recordFailedRpc(message, neverArrived, now);
    }
    const { raft } = this.#context;
    // On a slow link a heartbeat may fail while entries are still being sent. That does not make the peer unreachable: the
    // entries are lost only if their own RPC fails.
    const isBesideEntries =
      raft.role === "Leader" && this.#peers.rpc.isSendingTo(peer) && !hasPayload(messages);
    if (!isSameLoss && !isBesideEntries) raft.step({ type: "unreachable", peer }, now);
  }

  /**
   * Passes the results of peer discovery to the Raft instance. While the log has no configuration, the result is a
   * provisional configuration. Later, a leader gets claims for unclaimed voter slots, join requests and the members'
   * versions.
   */
  reportDirectory(now: number): void {
    const { raft } = this.#context;
    const { directory } = this.#peers;
    this.#peers.checkCluster();
    if (raft.configurationIndex === 0) {
      const configuration = directory.bootstrap.provisional();
      const key = JSON.stringify(configuration);
      if (key === this.#provisionalKey) return;
      this.#provisionalKey = key;
      raft.step({ type: "discovered", configuration }, now);
      if (configuration === null && this.#peers.surveyor !== null) raft.step({ type: "withdraw" }, now);
      return;
    }
    if (raft.role !== "Leader") return;
    const member = directory.bootstrap.claimant();
    if (member) raft.step({ type: "claim", member }, now);
    this.#peers.joinRequests.poll(now);
    for (const clusterVersion of directory.versions.next(now))
      raft.step({ type: "level", ...clusterVersion }, now);
    for (const version of directory.versions.nextStateMachineVersions(now))
      raft.step({ type: "state-machine-version", ...version }, now);
  }
}
