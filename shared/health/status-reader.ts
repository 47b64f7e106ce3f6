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
    const { applier, catchUp, conditions, directory, durable, id, log, raft, tail, watch } = this.#parts;
    const { view } = durable;
    const space = spaceOf(this.#parts);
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
        writeProblem: watch.writeProblem(),
        ...(space !== null && { disk: diskStatusOf(space, this.#parts) }),
        peers: directory.known.peers().map(({ id, address }) => this.#peerStatus(id, address)),
        problem: conditions.firstOf(CHECKS.status)?.text ?? null,
      },
    };
  }

  #peerStatus(id: NodeId | null, address: string): PeerStatus {
    const { durable, watch } = this.#parts;
    const progress = durable.view.peers.find((peer) => peer.id === id);
    const problem = watch.problemAt(address);
    return {
      id,
      address,
      matchIndex: progress?.matchIndex ?? null,
      lag: durable.knownLagOf(progress),
      contactMs: progress?.contactMs ?? null,
      ...(problem !== null && { problem }),
    };
  }

  *#linesOf(entries: Iterable<LogEntry>, summarize: Summarize | undefined): Generator<LogLine, void> {
    const { reporter, turns } = this.#parts;
    try {
      for (const entry of entries) {
        const { term, data } = entry;
        yield { term, cmd: summarize?.(data.schema, data.bytes) ?? reporter.describe(entry) };
      }
    } catch (error) {
      if (!hasCode(error, "log-changed")) turns.fail(error);
      throw error;
    }
  }

  observe(seen: SeenEvents): Omit<Observation, "isCutOff"> {
    const { clock, durable, id, incarnations, log, raft, reporter, services } = this.#parts;
    const contactAt = raft.contactAt();
    // Observers recognize a restart, after which events are numbered from 1 again, by a new `run`. A hibernating node keeps
    // its incarnation id across restarts, so append its boot number.
    const run = raft.settings.hibernates ? `${incarnations.run}-${log.boot}` : incarnations.run;
    return {
      run,
      time: clock.wallTime(),
      heardMs: contactAt === null ? null : Math.max(0, Math.round(clock.now() - contactAt)),
      electionTimeoutMs: raft.maxElectionTimeoutMs(),
      votes: reporter.recent.voters,
      learners: durable.view.configuration?.learners?.map((learner) => learner.id) ?? [],
      syncMs: reporter.syncTimes.summary(),
      elections: reporter.counters.elections,
      starts: log.boot,
      waiting: services.waiting,
      events: reporter.recent
        .after(seen.run === run ? seen.number : 0, clock)
        .map((event) => ({ ...event, text: logText(id, event) })),
    };
  }

  health(): Health {
    const { conditions, cpuWatch, diskQuota, durable, raft, slowDisk } = this.#parts;
    // A node that has quiesced for lack of a leader is judged like an active one.
    const isIdle = durable.view.quiet && !raft.hasGivenUp;
    const fault = conditions.firstOf(CHECKS.health)?.text ?? (isIdle ? null : this.#awakeFault());
    const shortages = [slowDisk.problem, cpuWatch.problem];
    if (fault !== null) return { healthy: false, reason: joinTexts([fault, ...shortages]) };

    const { applier, logClock, watch } = this.#parts;
    const linkWarning = isIdle ? null : (watch.writeProblem() ?? watch.callProblem());
    const peerWarning = watch.absentMembers() ?? conditions.firstOf(CHECKS.healthWarning)?.text ?? null;
    const warning = joinTexts([linkWarning ?? logClock.warning, applier.warning, ...shortages, peerWarning]);
    return {
      healthy: true,
      ...(isIdle && { quiet: true }),
      ...(diskQuota.isFull && { diskFull: true }),
      ...(warning !== "" && { warning }),
    };
  }

  /** The first condition of `awakeHealth` that holds, with its cause. */
  #awakeFault(): string | null {
    const { conditions } = this.#parts;
    const symptom = conditions.firstOf(CHECKS.awakeHealth);
    if (symptom === null) return null;
    // Add no cause to `commits-stalled`, because its text already includes the cause.
    const cause = symptom.name === "commits-stalled" ? null : conditions.firstOf(CHECKS.healthCause);
    const because = cause === null || cause.name === symptom.name ? "" : ` (${cause.text})`;
    return symptom.text + because;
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
    const { directory, durable, id } = this.#parts;
    const { leader } = durable.view;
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

function joinTexts(texts: readonly (string | null)[]): string {
  return texts.filter(Boolean).join("; ");
}
