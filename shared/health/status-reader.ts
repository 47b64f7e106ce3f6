import { hasCode } from "../errors.ts";
import type { PeerDirectory } from "../membership/discovery/peer-directory.ts";
import type { NodeId } from "../raft/types.ts";
import { RELEASE } from "../release.ts";
import type { RaftReader } from "../replica/core.ts";
import { NO_CONTACT_MS } from "../replica/defaults.ts";
import type { DiskQuota } from "../replica/disk/disk-quota.ts";
import type { SlowDisk } from "../replica/disk/slow-disk.ts";
import type { DurableView } from "../replica/durable-view.ts";
import type { CatchUp } from "../replica/log/catch-up.ts";
import type { LogClock } from "../replica/log/log-clock.ts";
import type { LogTail } from "../replica/log/log-tail.ts";
import type { CpuWatch } from "../replica/observe/cpu-watch.ts";
import type { NodeReporter } from "../replica/observe/node-reporter.ts";
import type { Clock } from "../replica/ports.ts";
import type { Services } from "../replica/services.ts";
import type { Applier } from "../replica/state-machine/applier.ts";
import type { Turns } from "../replica/turns.ts";
import type { LogEntry } from "../storage/entry.ts";
import type { IncarnationHistory } from "../storage/incarnation-history.ts";
import type { LogStore } from "../storage/log-store.ts";
import type { NodeConditions } from "./conditions.ts";
import { CHECKS } from "./conditions.ts";
import type { ClusterSpace } from "./disk/cluster-space.ts";
import { diskStatusOf, spaceOf } from "./disk/disk-status.ts";
import { logText } from "./log/log-text.ts";
import type { Observation, SeenEvents } from "./observation.ts";
import type { PeerWatch } from "./peers/peer-watch.ts";
import type { Health, LazyStatus, LogLine, PeerStatus, Summarize } from "./status.ts";

interface StatusParts {
  readonly applier: Applier;
  readonly catchUp: CatchUp;
  readonly clock: Clock;
  readonly clusterSpace: ClusterSpace;
  readonly conditions: NodeConditions;
  readonly cpuWatch: CpuWatch;
  readonly directory: PeerDirectory;
  readonly diskQuota: DiskQuota;
  readonly durable: DurableView;
  readonly id: NodeId;
  readonly incarnations: IncarnationHistory;
  readonly log: LogStore;
  readonly logClock: LogClock;
  readonly raft: RaftReader;
  readonly reporter: NodeReporter;
  readonly services: Services;
  readonly slowDisk: SlowDisk;
  readonly tail: LogTail;
  readonly turns: Turns;
  readonly watch: PeerWatch;
}

/** Builds a running node's status and health. */
export class StatusReader {
  readonly #parts: StatusParts;

  constructor(parts: StatusParts) {
    this.#parts = parts;
  }

  /** Returns the node's status. Its `log` is read from disk lazily. */
  status(logLimit: number, summarize?: Summarize): LazyStatus {
    try {
      return this.#status(logLimit, summarize);
    } catch (error) {
      this.#parts.turns.fail(error);
      throw error;
    }
  }

  #status(logLimit: number, summarize: Summarize | undefined): LazyStatus {
    const { id, log, raft, applier, tail, catchUp } = this.#parts;
    const { view } = this.#parts.durable;
    const space = spaceOf(this.#parts);
    const { directory } = this.#parts;
    const { health, commits } = this.#parts.watch;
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
        ...(space !== null && { disk: diskStatusOf(space, this.#parts) }),
        peers: directory.known
          .peers()
          .map((peer) => peerStatus(peer, this.#parts, health.problemAt(peer.address))),
        problem: this.#parts.conditions.firstOf(CHECKS.status)?.text ?? null,
      },
    };
  }

  *#linesOf(entries: Iterable<LogEntry>, summarize: Summarize | undefined): Generator<LogLine, void> {
    const { reporter } = this.#parts;
    try {
      for (const entry of entries) {
        const { term, data } = entry;
        yield { term, cmd: summarize?.(data.schema, data.bytes) ?? reporter.describe(entry) };
      }
    } catch (error) {
      if (!hasCode(error, "log-changed")) this.#parts.turns.fail(error);
      throw error;
    }
  }

  observe(seen: SeenEvents): Omit<Observation, "isCutOff"> {
    const { id, clock, raft, incarnations, log, reporter } = this.#parts;
    const { view } = this.#parts.durable;
    const contactAt = raft.contactAt();
    // Observers recognize a restart, after which events are numbered from 1 again, by a new `run`. A hibernating node keeps
    // its incarnation id across restarts, so append its boot number.
    const run = raft.settings.hibernates ? `${incarnations.run}-${log.boot}` : incarnations.run;
    return {
      run,
      time: clock.wallTime(),
      heardMs: contactAt === null ? null : Math.max(0, Math.round(clock.now() - contactAt)),
      electionTimeoutMs: this.#parts.raft.maxElectionTimeoutMs(),
      votes: reporter.recent.voters,
      learners: view.configuration?.learners?.map((learner) => learner.id) ?? [],
      syncMs: reporter.syncTimes.summary(),
      elections: reporter.counters.elections,
      starts: log.boot,
      waiting: this.#parts.services.waiting,
      events: reporter.recent
        .after(seen.run === run ? seen.number : 0, clock)
        .map((event) => ({ ...event, text: logText(id, event) })),
    };
  }

  health(): Health {
    const health = this.#ownHealth();
    const { applier, slowDisk, cpuWatch } = this.#parts;
    const shortages = [slowDisk.problem, cpuWatch.problem];
    if (!health.healthy)
      return { ...health, reason: [health.reason, ...shortages].filter(Boolean).join("; ") };
    const warnings = [health.warning, applier.warning, ...shortages, this.#peerWarning()].filter(Boolean);
    return warnings.length === 0 ? health : { ...health, warning: warnings.join("; ") };
  }

  #peerWarning(): string | undefined {
    return this.#parts.watch.absentMembers() ?? this.#parts.conditions.firstOf(CHECKS.healthWarning)?.text;
  }

  #ownHealth(): Health {
    const { raft, diskQuota } = this.#parts;
    const { view } = this.#parts.durable;
    const { conditions } = this.#parts;
    const fault = conditions.firstOf(CHECKS.health);
    if (fault !== null) return { healthy: false, reason: fault.text };
    const disk = diskQuota.isFull ? ({ diskFull: true } as const) : {};
    const { warning: clockWarning } = this.#parts.logClock;
    if (view.quiet && !raft.hasGivenUp)
      return { healthy: true, quiet: true, ...disk, ...(clockWarning !== null && { warning: clockWarning }) };
    const symptom = conditions.firstOf(CHECKS.awakeHealth);
    if (symptom !== null) {
      // Add no cause to `commits-stalled`, because its text already includes the cause.
      const cause = symptom.name === "commits-stalled" ? null : conditions.firstOf(CHECKS.healthCause);
      const because = cause === null || cause.name === symptom.name ? "" : ` (${cause.text})`;
      return { healthy: false, reason: symptom.text + because };
    }
    const { commits } = this.#parts.watch;
    const warning = commits.writeProblem() ?? commits.callProblem() ?? clockWarning;
    return { healthy: true, ...disk, ...(warning !== null && { warning }) };
  }

  /** See `NodeApi.leaderContactMs`. */
  leaderContactMs(): number | null {
    const { raft, clock, catchUp } = this.#parts;
    if (raft.leader === null) return null;
    const heardAt = raft.contactAt();
    if (heardAt === null) return 0;
    // A leader that is short of CPU time waits longer for its majority, which may have replaced it meanwhile.
    const mayBeDeposed = !raft.quiet && clock.now() - heardAt > raft.settings.electionTimeoutMaxMs;
    if (raft.role === "Leader" && !mayBeDeposed) return 0;
    return Math.min(NO_CONTACT_MS, Math.round(Math.max(0, clock.now() - heardAt, catchUp.behindMs)));
  }

  /** Returns the leader's URL and the URLs of all members. */
  addresses(): { readonly leader: string | null; readonly peers: readonly string[] } {
    const { id } = this.#parts;
    const { view } = this.#parts.durable;
    const { directory } = this.#parts;
    const { leader } = view;
    const self = directory.advertisedAddress;
    return {
      leader: leader === id ? self : leader && directory.known.addressOf(leader),
      peers: [self, ...directory.known.peers().map(({ address }) => address)],
    };
  }

  memberUrls(): readonly string[] {
    return [...this.addresses().peers, ...this.#parts.directory.known.moved.announced];
  }
}

function peerStatus(
  peer: { readonly id: NodeId | null; readonly address: string },
  parts: StatusParts,
  problem: string | null,
): PeerStatus {
  const known = parts.durable.view.peers.find(({ id }) => id === peer.id);
  return {
    id: peer.id,
    address: peer.address,
    matchIndex: known?.matchIndex ?? null,
    lag: parts.durable.knownLagOf(known),
    contactMs: known?.contactMs ?? null,
    ...(problem !== null && { problem }),
  };
}
