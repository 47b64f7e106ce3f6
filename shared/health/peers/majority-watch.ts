import type { PeerDirectory } from "../../membership/discovery/peer-directory.ts";
import type { RollbackDetector } from "../../membership/identity/rollback-detector.ts";
import type { NodeOptions } from "../../membership/node-options.ts";
import type { RaftReader } from "../../replica/core.ts";
import type { AwaitedPeer } from "../../replica/observe/events.ts";
import type { NodeReporter } from "../../replica/observe/node-reporter.ts";
import { awaitedText } from "../log/log-text.ts";
import type { PeerHealth } from "./peer-health.ts";

interface MajorityWatchParts {
  readonly options: NodeOptions;
  readonly raft: RaftReader;
  readonly reporter: NodeReporter;
}

/** How often a node without a leader logs which peers it waits for. */
const REPORT_EVERY_MS = 10_000;
/** The delay before the first report. It leaves time to start the nodes of a cluster one after the other. */
const FIRST_REPORT_AFTER_MS = 5_000;
/**
 * The log text for a peer that is reachable while there is no leader. Votes are not actually checked: if the reachable
 * majority had voted for this node, this node would be the leader.
 */
const NO_VOTE = "answers, but does not vote for this node";
const NOT_ADDED = "answers, but no leader has added and reached this node";

/**
 * Tracks which peers a node without a majority waits for, and reports them periodically. It needs no timer: a
 * leaderless node runs turns anyway, and a quiesced node is not woken for a log line.
 */
export class MajorityWatch {
  readonly #parts: MajorityWatchParts;
  readonly #directory: PeerDirectory;
  readonly #health: PeerHealth;
  readonly #rollbackDetector: RollbackDetector;
  /** When to report next; null while there is a leader, or this node looks for none. */
  #reportAt: number | null = null;
  /** Whether the current search for a leader has been reported. */
  #hasReported = false;

  constructor(
    parts: MajorityWatchParts,
    directory: PeerDirectory,
    health: PeerHealth,
    rollbackDetector: RollbackDetector,
  ) {
    this.#parts = parts;
    this.#directory = directory;
    this.#health = health;
    this.#rollbackDetector = rollbackDetector;
  }

  /** Logs the missing peers if a report is due. Must be called in every turn of the loop. */
  poll(now: number): void {
    if (!this.#isLeaderless()) {
      // A hibernating node may give up before its first report, and it runs no turns after that. It names only the peers whose
      // RPCs have failed, because an RPC to any other may still time out.
      if (this.#reportAt !== null && !this.#hasReported && this.#parts.raft.hasGivenUp)
        this.#report(this.#unreached() ?? []);
      this.#reportAt = null;
      this.#hasReported = false;
      return;
    }
    // Wait at least two election timeouts before the first report: one to notice that the leader is gone, and one to elect
    // another.
    const { electionTimeoutMaxMs } = this.#parts.options.timings;
    this.#reportAt ??= now + Math.max(FIRST_REPORT_AFTER_MS, 2 * electionTimeoutMaxMs);
    if (now < this.#reportAt) return;
    this.#reportAt += REPORT_EVERY_MS;
    // After a pause of the process, the missed reports are skipped.
    if (this.#reportAt <= now) this.#reportAt = now + REPORT_EVERY_MS;
    const { start } = this.#parts.options;
    // A joining node requests no votes, so its report says instead that no leader has added it.
    const fallback = start?.type === "join" && this.#directory.clusterId === null ? NOT_ADDED : NO_VOTE;
    const awaited =
      this.#unreached() ?? this.#others().map((peer) => ({ ...peer, problem: peer.problem ?? fallback }));
    this.#report(awaited);
  }

  #report(awaited: readonly AwaitedPeer[]): void {
    this.#hasReported = true;
    if (awaited.length > 0) this.#parts.reporter.report({ type: "no-majority", peers: awaited });
  }

  /** Whether this node looks for a leader and knows none. */
  #isLeaderless(): boolean {
    const { leader, quiet } = this.#parts.raft;
    return (
      leader === null &&
      !quiet &&
      this.#directory.discovery.outside === null &&
      this.#rollbackDetector.problem === null
    );
  }

  /** Returns all peers, each with the reason why RPCs to it fail, or with null if they do not. */
  #others(): (Omit<AwaitedPeer, "problem"> & { readonly problem: string | null })[] {
    const peers = this.#directory.known.peers();
    return peers.map((peer) => ({ ...peer, problem: this.#health.problemAt(peer.address) }));
  }

  /** Describes the unreachable peers that prevent an election, for use in parentheses. Null if a majority is reachable. */
  cause(): string | null {
    const unreached = this.#unreached();
    return unreached && awaitedText(unreached);
  }

  /** Returns the unreachable peers, or null if the reachable nodes form a majority. */
  #unreached(): AwaitedPeer[] | null {
    const size = this.#directory.known.clusterSize();
    const unreached = this.#others().flatMap(({ id, address, problem }) =>
      problem === null ? [] : [{ id, address, problem }],
    );
    if (!this.#parts.raft.isBootstrapped) return size - unreached.length > size / 2 ? null : unreached;
    // Once the cluster's first entry is committed, only identified voters count towards a majority. Unclaimed voter slots do
    // not.
    const voters = this.#directory.known.memberIds();
    const reached = voters.filter((voter) => !unreached.some(({ id }) => id === voter));
    return reached.length > voters.length / 2 ? null : unreached;
  }
}
