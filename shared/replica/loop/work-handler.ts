import type { Peers } from "../../node/peers.ts";
import type { LogIndex, RaftTrace, RaftView, Work } from "../../raft/types.ts";
import type { LogEntry } from "../../storage/entry.ts";
import { lifecycleOf } from "../hibernation.ts";
import type { NodeContext, Uses } from "../node-context.ts";
import type { ClientRequests } from "../writes/client-requests.ts";
import type { PersistAndSend } from "./persist-and-send.ts";

/** `lifecycle` and `view` are writable here, because `WorkHandler` is the only component that updates them. */
type WorkContext = Uses<"applier" | "options" | "raft" | "reporter" | "tail"> &
  Pick<NodeContext, "lifecycle" | "view">;
type WorkPeers = Pick<Peers, "directory" | "rollbackDetector">;

/** Routes the Raft instance's output of one loop turn (node-loop.ts): its write, messages, events, commits and confirmed reads. */
export class WorkHandler {
  readonly #context: WorkContext;
  readonly #peers: WorkPeers;
  readonly #clients: ClientRequests;
  readonly #persistAndSend: PersistAndSend;

  constructor(
    context: WorkContext,
    peers: WorkPeers,
    clients: ClientRequests,
    persistAndSend: PersistAndSend,
  ) {
    this.#context = context;
    this.#peers = peers;
    this.#clients = clients;
    this.#persistAndSend = persistAndSend;
  }

  handle(work: Work): void {
    const { raft, options } = this.#context;
    const staged = this.#persistAndSend.stage(work.persist);
    options.recorder?.worked(work, staged?.entries ?? []);
    this.#report(work.trace, staged?.entries ?? null);
    this.#persistAndSend.dispatch(work, staged);
    if (work.commit) this.#commit(work.commit.first, work.commit.last);
    for (const { readId, readIndex } of work.reads) this.#clients.reads.recordOutcome(readId, readIndex);
    this.#context.view = raft.hardStateIsDurable() ? raft.view() : this.#viewOfDurableTerm();
  }

  /** The view while a term or a vote is being written. It gains nothing that a crash would undo, but loses what has ended. */
  #viewOfDurableTerm(): RaftView {
    const { raft, view } = this.#context;
    return {
      ...view,
      role: view.role === "Candidate" && raft.role !== "Follower" ? "Candidate" : "Follower",
      leader: view.role !== "Leader" && view.leader === raft.leader ? view.leader : null,
      quiet: view.quiet && raft.quiet,
      peers: [],
    };
  }

  #report(traces: readonly RaftTrace[], appended: readonly LogEntry[] | null): void {
    const { raft, reporter, options } = this.#context;
    const { directory, rollbackDetector } = this.#peers;
    const { role, term, configuration, configurationIndex } = raft;
    for (const trace of traces) {
      if (trace.type === "configuration" || trace.type === "truncated") {
        directory.setConfiguration(configurationIndex === 0 ? null : configuration);
        this.#clients.noticeConfiguration();
        this.#context.lifecycle = lifecycleOf(options, configuration, this.#context.lifecycle);
      }
      if (trace.type === "follower-lost-entries")
        rollbackDetector.recordLoss(directory.known.storeIdOf(trace.peer), trace.index);
      if (trace.type === "truncated") {
        this.#clients.undecidedCommands.replacedFrom(trace.from);
        this.#clients.timedWork?.hostAlarm.recordTruncation(trace.from);
      }
      reporter.report(trace);
    }
    if (appended) reporter.appended(appended, role === "Leader" ? term : null);
  }

  #commit(first: LogIndex, last: LogIndex): void {
    const { raft, applier, tail, reporter } = this.#context;
    const { directory } = this.#peers;
    applier.commitTo(last);
    const { committedConfiguration: committed, configurationIndex, role } = raft;
    if (committed && directory.clusterId === null) directory.bind(committed.clusterId);
    if (committed && configurationIndex >= first) directory.setCommitted(committed);
    const end = tail.commandIndexAfter(last);
    const commands = { count: end - tail.commandIndexAfter(first - 1), ordinal: end - 1 };
    reporter.committed(commands, role === "Leader", () => tail.range(first, last));
  }
}
