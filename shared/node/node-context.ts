import { defaultLimits } from "../raft/core.ts";
import { hashText } from "../raft/encoding.ts";
import { Raft } from "../raft/raft.ts";
import { commitAtStart } from "../raft/start-commit.ts";
import type { LogIndex, NodeId, RaftEvent, RaftView } from "../raft/types.ts";
import type { IncarnationHistory } from "../storage/incarnation-history.ts";
import type { LogStore } from "../storage/log-store.ts";
import { CatchUp } from "./catch-up.ts";
import { DiskQuota } from "./disk-quota.ts";
import { LogTail } from "./log-tail.ts";
import type { NodeOptions } from "./node-options.ts";
import { NodeReporter } from "./observe/node-reporter.ts";
import type { Clock } from "./ports.ts";
import { Applier } from "./state-machine/applier.ts";
import type { NodeMessage } from "./wire/messages.ts";

/**
 * How long a leader may keep the news of a commit to itself. The next command of a client that sends one after the other
 * comes within it, and its entry brings the news along: half of the calls between nodes are saved.
 */
const COMMIT_NOTICE_MS = 2;

/** A call to a peer ended without a usable reply. `neverArrived`: nothing of it was taken in. */
export interface CallFailed {
  readonly type: "call-failed";
  readonly peer: NodeId;
  readonly messages: readonly NodeMessage[];
  readonly neverArrived: boolean;
}

export type LoopEvent = RaftEvent | NodeMessage | CallFailed;

/** What the loop does when it is called: it runs one turn, or ends the node. */
interface Loop {
  turn(): void;
  fail(error: unknown): void;
}

/**
 * What all parts of a node share: the core, the log, what is applied, and the queue through which each part reaches the
 * loop (node.ts).
 */
export class NodeContext {
  readonly options: NodeOptions;
  readonly clock: Clock;
  readonly log: LogStore;
  readonly runs: IncarnationHistory;
  readonly reporter: NodeReporter;
  readonly tail: LogTail;
  readonly applier: Applier;
  readonly raft: Raft;
  readonly room: DiskQuota;
  readonly catchUp: CatchUp;
  /** The core as it would be found after a crash: not moved while a term or a vote is on its way to the disk. */
  view: RaftView;
  /** `draining`: clients get answers to what they asked before, and nothing new is begun. */
  state: "new" | "running" | "stopping" | "draining" | "stopped" | "failed" = "new";
  /**
   * The clock on the wall when this turn began. All entries made in one turn have this time: read anew for each, it could
   * fall along the log.
   */
  wallTime = 0;
  readonly #loop: Loop;
  #events: LoopEvent[] = [];
  #isScheduled = false;

  constructor(options: NodeOptions, log: LogStore, runs: IncarnationHistory, loop: Loop) {
    this.options = options;
    this.clock = options.host.clock;
    this.log = log;
    this.runs = runs;
    this.#loop = loop;
    this.reporter = new NodeReporter(options, this.clock, options.stateMachine);
    this.tail = new LogTail(log);
    const { storage, stateMachine } = options;
    this.applier = new Applier(
      storage,
      stateMachine,
      log,
      this.tail,
      {
        fail: (error) => this.failRead(error),
        cannotStore: (reason) => this.reporter.report({ type: "state-not-stored", reason }),
        cannotCopy: (reason) => this.reporter.report({ type: "tables-not-copied", reason }),
      },
      options,
    );
    this.raft = restoreRaft(options, log);
    this.room = new DiskQuota(options.host.diskSpace);
    this.view = this.raft.view();
    this.applier.commitTo(this.view.commitIndex);
    this.catchUp = new CatchUp(this);
  }

  get id(): NodeId {
    return this.options.id;
  }

  /**
   * Numbers of reads and calls are derived from it, so that a late answer to an earlier start passes for none of this one. A node
   * that takes over an id may get answers to the earlier member, whose starts were counted from 1 too.
   */
  get callBase(): number {
    const { boot, storeId } = this.log;
    return this.options.joins?.replaces === this.id ? boot + 2 ** 21 + (hashText(storeId) % 2 ** 21) : boot;
  }

  /** In force now: the leader's heartbeat may have stretched this node's own. */
  get longestElectionTimeoutMs(): number {
    const { electionTimeoutMinMs, electionTimeoutMaxMs } = this.options.timings;
    return (this.raft.electionTimeoutMs() * electionTimeoutMaxMs) / electionTimeoutMinMs;
  }

  /** The number of entries after `matchIndex`. The log of a restored cluster does not begin at 1. */
  lagOf(matchIndex: LogIndex): number {
    return Math.max(0, this.view.lastIndex - Math.max(matchIndex, this.log.firstIndex - 1));
  }

  /** Whether the node runs turns. */
  get isRunning(): boolean {
    return this.state === "running" || this.state === "stopping" || this.state === "draining";
  }

  /** Whether the node takes in anything new. */
  get isOpen(): boolean {
    return this.isRunning && this.state !== "draining";
  }

  /** Has the next turn take in an event. */
  enqueue(event: LoopEvent): void {
    this.#events.push(event);
    this.schedule();
  }

  takeEvents(): readonly LoopEvent[] {
    const events = this.#events;
    this.#events = [];
    return events;
  }

  /** There is something for a turn to do. */
  schedule(): void {
    if (this.#isScheduled || !this.isRunning) return;
    this.#isScheduled = true;
    this.options.host.defer(() => {
      this.#isScheduled = false;
      if (!this.isRunning) return;
      try {
        this.#loop.turn();
      } catch (error) {
        this.#loop.fail(error);
      }
    });
  }

  /** The cluster is needed: a quiet node takes part again. */
  wake(): void {
    if (this.raft.quiet) this.enqueue({ type: "wake" });
  }

  /** A read of stored data has failed, or has found it damaged. A node that has stopped may have closed its storage. */
  failRead(error: unknown): void {
    if (this.state !== "stopped") this.#loop.fail(error);
  }
}

function restoreRaft({ id, timings, host, ...options }: NodeOptions, log: LogStore): Raft {
  const settings = {
    ...defaultLimits,
    commitNoticeMs: COMMIT_NOTICE_MS,
    ...options.limits,
    ...timings,
    electionPriority: options.electionPriority ?? "normal",
    id,
    storeId: log.storeId,
  };
  const restored = {
    hardState: log.hardState,
    runs: log.runs,
    start: log.start.index,
    lastIndex: log.lastIndex,
    configurations: log.configurations,
    commitIndex: commitAtStart(log),
    // A node without a cluster has to find one.
    quiet: options.quiet === true && log.clusterId !== null,
  };
  return Raft.restore(settings, restored, host.random32(), host.clock.now());
}
