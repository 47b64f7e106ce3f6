import { hasCode } from "../errors.ts";
import type { Peers } from "../node/peers.ts";
import type { NodeId } from "../raft/types.ts";
import { RELEASE } from "../release.ts";
import type { Uses } from "../replica/node-context.ts";
import type { ClientRequests } from "../replica/writes/client-requests.ts";
import type { LogEntry } from "../storage/entry.ts";
import { CHECKS } from "./conditions.ts";
import { diskStatusOf, spaceOf } from "./disk/disk-status.ts";
import { logText } from "./log/log-text.ts";
import type { Observation, SeenEvents } from "./observation.ts";
import type { Health, LazyStatus, LogLine, PeerStatus, Summarize } from "./status.ts";

type StatusContext = Uses<
  | "applier"
  | "catchUp"
  | "clock"
  | "clockWarning"
  | "diskQuota"
  | "fail"
  | "id"
  | "incarnations"
  | "knownLagOf"
  | "log"
  | "maxElectionTimeoutMs"
  | "raft"
  | "reporter"
  | "cpuWatch"
  | "slowDisk"
  | "tail"
  | "view"
>;

/** Builds a running node's status and health. */
export class StatusReader {
  readonly #context: StatusContext;
  readonly #peers: Peers;
  readonly #clients: ClientRequests;

  constructor(context: StatusContext, peers: Peers, clients: ClientRequests) {
    this.#context = context;
    this.#peers = peers;
    this.#clients = clients;
  }

  /** Returns the node's status. Its `log` is read from disk lazily. */
  status(logLimit: number, summarize?: Summarize): LazyStatus {
    try {
      return this.#status(logLimit, summarize);
    } catch (error) {
      this.#context.fail(error);
      throw error;
    }
  }

  #status(logLimit: number, summarize: Summarize | undefined): LazyStatus {
    const { id, log, raft, applier, tail, view, catchUp } = this.#context;
    const space = spaceOf(this.#context);
    const { directory, health, commits } = this.#peers;
    // Take the lower index, because `view` may not reflect a log truncation that is still being written.
    const durableIndex = Math.min(view.durableIndex, raft.durableIndex);
    // Entries that a crash would lose are not shown, unless a majority holds them.
    const shownIndex = Math.max(durableIndex, view.commitIndex);
    const commands = tail.commandIndexAfter(shownIndex);
    return {
      node: id,
      state: view.role,
      term: view.term,
      leader: view.leader,
      log: this.#linesOf(tail.commandsUpTo(shownIndex, logLimit), summarize),
      logStart: Math.max(log.start.commands, commands - logLimit),
      commitIndex: tail.commandIndexAfter(view.commitIndex) - 1,
      raft: {
        clusterId: directory.clusterId,
        storeId: log.storeId,
        address: directory.advertisedAddress,
        leaderAddress: this.addresses().leader,
        clusterSize: directory.known.clusterSize(),
        level: directory.versions.inForce,
        version: RELEASE,
        lastIndex: view.lastIndex,
        durableIndex,
        commitIndex: view.commitIndex,
        appliedIndex: applier.applied,
        quiet: view.quiet,
        ...(view.configuration?.learners?.some((learner) => learner.id === id) && { learner: true }),
        ...(view.leader !== null && catchUp.lacksEntries && { lacksEntries: true }),
        writeProblem: commits.writeProblem(),
        ...(space !== null && { disk: diskStatusOf(space, this.#context, this.#peers) }),
        peers: directory.known
          .peers()
          .map((peer) => peerStatus(peer, this.#context, health.problemAt(peer.address))),
        problem: this.#clients.conditions.firstOf(CHECKS.status)?.text ?? null,
      },
    };
  }

  *#linesOf(entries: Iterable<LogEntry>, summarize: Summarize | undefined): Generator<LogLine, void> {
    const { reporter } = this.#context;
    try {
      for (const entry of entries) {
        const { term, data } = entry;
        yield { term, cmd: summarize?.(data.schema, data.bytes) ?? reporter.describe(entry) };
      }
    } catch (error) {
      if (!hasCode(error, "log-changed")) this.#context.fail(error);
      throw error;
    }
  }

  observe(seen: SeenEvents): Omit<Observation, "isCutOff"> {
    const { id, clock, raft, incarnations, log, reporter, view } = this.#context;
    const contactAt = raft.contactAt();
    // Observers recognize a restart, after which events are numbered from 1 again, by a new `run`. A hibernating node keeps
    // its incarnation id across restarts, so append its boot number.
    const run = raft.settings.hibernates ? `${incarnations.run}-${log.boot}` : incarnations.run;
    return {
      run,
      time: clock.wallTime(),
      heardMs: contactAt === null ? null : Math.max(0, Math.round(clock.now() - contactAt)),
      electionTimeoutMs: this.#context.maxElectionTimeoutMs,
      votes: reporter.recent.voters,
      learners: view.configuration?.learners?.map((learner) => learner.id) ?? [],
      syncMs: reporter.syncTimes.summary(),
      elections: reporter.counters.elections,
      starts: log.boot,
      waiting: this.#clients.waiting,
      events: reporter.recent
        .after(seen.run === run ? seen.number : 0, clock)
        .map((event) => ({ ...event, text: logText(id, event) })),
    };
  }

  health(): Health {
    const health = this.#ownHealth();
    const { applier, slowDisk, cpuWatch } = this.#context;
    const shortages = [slowDisk.problem, cpuWatch.problem];
    if (!health.healthy)
      return { ...health, reason: [health.reason, ...shortages].filter(Boolean).join("; ") };
    const warnings = [health.warning, applier.warning, ...shortages, this.#peerWarning()].filter(Boolean);
    return warnings.length === 0 ? health : { ...health, warning: warnings.join("; ") };
  }

  #peerWarning(): string | undefined {
    return this.#peers.absentMembers() ?? this.#clients.conditions.firstOf(CHECKS.healthWarning)?.text;
  }

  #ownHealth(): Health {
    const { raft, view, diskQuota } = this.#context;
    const { conditions } = this.#clients;
    const fault = conditions.firstOf(CHECKS.health);
    if (fault !== null) return { healthy: false, reason: fault.text };
    const disk = diskQuota.isFull ? ({ diskFull: true } as const) : {};
    const { clockWarning } = this.#context;
    if (view.quiet && !raft.hasGivenUp)
      return { healthy: true, quiet: true, ...disk, ...(clockWarning !== null && { warning: clockWarning }) };
    const symptom = conditions.firstOf(CHECKS.awakeHealth);
    if (symptom !== null) {
      // Add no cause to `commits-stalled`, because its text already includes the cause.
      const cause = symptom.name === "commits-stalled" ? null : conditions.firstOf(CHECKS.healthCause);
      const because = cause === null || cause.name === symptom.name ? "" : ` (${cause.text})`;
      return { healthy: false, reason: symptom.text + because };
    }
    const { commits } = this.#peers;
    const warning = commits.writeProblem() ?? commits.callProblem() ?? clockWarning;
    return { healthy: true, ...disk, ...(warning !== null && { warning }) };
  }

  /** Returns the leader's URL and the URLs of all members. */
  addresses(): { readonly leader: string | null; readonly peers: readonly string[] } {
    const { id, view } = this.#context;
    const { directory } = this.#peers;
    const { leader } = view;
    const self = directory.advertisedAddress;
    return {
      leader: leader === id ? self : leader && directory.known.addressOf(leader),
      peers: [self, ...directory.known.peers().map(({ address }) => address)],
    };
  }

  memberUrls(): readonly string[] {
    return [...this.addresses().peers, ...this.#peers.directory.known.moved.announced];
  }
}

function peerStatus(
  peer: { readonly id: NodeId | null; readonly address: string },
  context: StatusContext,
  problem: string | null,
): PeerStatus {
  const known = context.view.peers.find(({ id }) => id === peer.id);
  return {
    id: peer.id,
    address: peer.address,
    matchIndex: known?.matchIndex ?? null,
    lag: context.knownLagOf(known),
    contactMs: known?.contactMs ?? null,
    ...(problem !== null && { problem }),
  };
}
