import type { PeerDirectory } from "../../membership/discovery/peer-directory.ts";
import type { RollbackDetector } from "../../membership/identity/rollback-detector.ts";
import type { NodeOptions } from "../../membership/node-options.ts";
import type { RaftReader } from "../../replica/core.ts";
import type { AwaitedPeer } from "../../replica/observe/events.ts";
import type { NodeReporter } from "../../replica/observe/node-reporter.ts";
import type { Evidence } from "./diagnosis.ts";
import { missingMajority } from "./diagnosis.ts";

export interface MajorityLogParts {
  readonly directory: PeerDirectory;
  readonly options: NodeOptions;
  readonly raft: RaftReader;
  readonly reporter: NodeReporter;
  readonly rollbackDetector: RollbackDetector;
}

const LOG_EVERY_MS = 10_000;
/** The delay before the first line. It leaves time to start the nodes of a cluster one after the other. */
const FIRST_LINE_AFTER_MS = 5_000;
/**
 * The text for a peer that is reachable while there is no leader. Votes are not actually checked: if the reachable majority
 * had voted for this node, this node would be the leader.
 */
const NO_VOTE = "answers, but does not vote for this node";
/** The same at a joining node, which requests no votes. */
const NOT_ADDED = "answers, but no leader has added and reached this node";

/**
 * Logs periodically which peers a node without a leader waits for. It needs no timer: such a node runs turns anyway, and a
 * quiesced node is not woken for a log line.
 */
export class MajorityLog {
  readonly #parts: MajorityLogParts;
  readonly #evidence: () => Evidence;
  /** The current search for a leader. Null while there is a leader, or this node looks for none. */
  #search: { logAt: number; isLogged: boolean } | null = null;

  constructor(parts: MajorityLogParts, evidence: () => Evidence) {
    this.#parts = parts;
    this.#evidence = evidence;
  }

  /** Logs a line if one is due. Call it only while the node is not quiesced. */
  poll(now: number): void {
    const { directory, options, raft, rollbackDetector } = this.#parts;
    if (raft.leader !== null || directory.discovery.outside !== null || rollbackDetector.problem !== null) {
      this.#search = null;
      return;
    }
    // Wait at least two election timeouts: one to notice that the leader is gone, and one to elect another.
    const firstAfterMs = Math.max(FIRST_LINE_AFTER_MS, 2 * options.timings.electionTimeoutMaxMs);
    this.#search ??= { logAt: now + firstAfterMs, isLogged: false };
    if (now < this.#search.logAt) return;
    const nextAt = this.#search.logAt + LOG_EVERY_MS;
    // After a pause of the process, the missed lines are skipped.
    this.#search = { logAt: nextAt > now ? nextAt : now + LOG_EVERY_MS, isLogged: true };
    const evidence = this.#evidence();
    this.#log(missingMajority(evidence) ?? this.#allPeers(evidence));
  }

  /**
   * A hibernating node may give up before its first line, and it runs no turns after that. It names only the peers whose RPCs
   * have failed, because an RPC to any other may still time out.
   */
  quiesce(): void {
    if (this.#search?.isLogged === false && this.#parts.raft.hasGivenUp)
      this.#log(missingMajority(this.#evidence()) ?? []);
    this.#search = null;
  }

  #allPeers({ known, now, outages }: Evidence): AwaitedPeer[] {
    const { directory, options } = this.#parts;
    const answers = options.start?.type === "join" && directory.clusterId === null ? NOT_ADDED : NO_VOTE;
    return known
      .peers()
      .map((peer) => ({ ...peer, problem: outages.problemAt(peer.address, now) ?? answers }));
  }

  #log(peers: readonly AwaitedPeer[]): void {
    if (peers.length > 0) this.#parts.reporter.report({ type: "no-majority", peers });
  }
}
