import { hasCode } from "../../errors.ts";
import { KNOWN_LEVEL } from "../../raft/level.ts";
import type { NodeId } from "../../raft/types.ts";
import { RELEASE } from "../../release.ts";
import type { LogEntry } from "../../storage/entry.ts";
import type { DiskStatus } from "../../text/disk-notice.ts";
import type { Health, LazyStatus, LogLine, Metric, MetricFamily, PeerStatus, Summarize } from "../api.ts";
import type { Uses } from "../context/node-context.ts";
import { bytesLeft } from "../disk/disk-quota.ts";
import type { GroupCommit } from "../disk/group-commit.ts";
import { counter, gauge } from "../observe/metrics.ts";
import type { Observation, SeenEvents } from "../observe/observation.ts";
import type { Peers } from "../peers/peers.ts";
import type { DiskSpace } from "../ports.ts";
import type { ClientRequests } from "../requests/client-requests.ts";
import { CHECKS } from "../requests/conditions.ts";

type StatusContext = Uses<
  | "applier"
  | "catchUp"
  | "clock"
  | "clockWarning"
  | "diskQuota"
  | "fail"
  | "id"
  | "incarnations"
  | "kind"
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

/** Builds a running node's status, health and metrics. */
export class StatusReader {
  readonly #context: StatusContext;
  readonly #peers: Peers;
  readonly #clients: ClientRequests;
  readonly #groupCommit: GroupCommit;

  constructor(context: StatusContext, peers: Peers, clients: ClientRequests, groupCommit: GroupCommit) {
    this.#context = context;
    this.#peers = peers;
    this.#clients = clients;
    this.#groupCommit = groupCommit;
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
    const space = this.#space();
    const { directory, health, commits } = this.#peers;
    // Take the lower index, because `view` may not reflect a log truncation that is still being written.
    const durableIndex = Math.min(view.durableIndex, raft.durableIndex);
    // Entries that a crash would lose are not shown, unless a majority holds them.
    const shownIndex = Math.max(durableIndex, view.commitIndex);
    const commands = tail.ordinalAfter(shownIndex);
    return {
      node: id,
      state: view.role,
      term: view.term,
      leader: view.leader,
      log: this.#linesOf(tail.commandsUpTo(shownIndex, logLimit), summarize),
      logStart: Math.max(log.start.commands, commands - logLimit),
      commitIndex: tail.ordinalAfter(view.commitIndex) - 1,
      raft: {
        clusterId: directory.clusterId,
        storeId: log.storeId,
        address: directory.advertisedAddress,
        leaderAddress: this.addresses().leader,
        clusterSize: directory.known.clusterSize(),
        level: directory.levels.inForce,
        version: RELEASE,
        lastIndex: view.lastIndex,
        durableIndex,
        commitIndex: view.commitIndex,
        appliedIndex: applier.applied,
        quiet: view.quiet,
        ...(view.configuration?.learners?.some((learner) => learner.id === id) && { learner: true }),
        ...(view.leader !== null && catchUp.lacksEntries && { lacksEntries: true }),
        writeProblem: commits.writeProblem(),
        ...(space !== null && { disk: this.#diskStatus(space) }),
        peers: directory.known
          .peers()
          .map((peer) => peerStatus(peer, this.#context, health.problemAt(peer.address))),
        problem: this.#clients.conditions.firstOf(CHECKS.status)?.text ?? null,
      },
    };
  }

  /** Returns the disk space. A quiet node reads it each time, because it does not poll and other programs may fill the disk. */
  #space(): DiskSpace | null {
    const { view, diskQuota } = this.#context;
    return view.quiet ? diskQuota.presentSpace() : diskQuota.space;
  }

  #diskStatus(space: DiskSpace): DiskStatus {
    const { view, diskQuota } = this.#context;
    const left = bytesLeft(space);
    const full = diskQuota.isFull || left === 0;
    // Only an active leader knows whether writes are rejected. A quiet leader gets no reports of its followers'
    // disk space.
    const decides = view.role === "Leader" && !view.quiet;
    const writes = decides && { writesRefused: full || !this.#peers.majorityHasSpace() };
    return { used: space.used, quota: space.quota, left, full, ...writes };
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
      events: reporter.recent.after(seen.run === run ? seen.number : 0, id, clock),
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

  /** The caller supplies `isHealthy`, because `health` reads the log, which a snapshot may have replaced. */
  metrics(isHealthy: boolean): readonly Metric[] {
    const { applier, log, reporter, slowDisk, view } = this.#context;
    const space = this.#space();
    const { commands, reads, blockingQueries } = this.#clients;
    const { counters } = reporter;
    return [
      gauge("term", "Current term.", view.term),
      gauge("is_leader", "1 if this node is the leader, 0 otherwise.", view.role === "Leader" ? 1 : 0),
      gauge("has_leader", "1 when a leader is known.", view.leader === null ? 0 : 1),
      gauge("healthy", "1 when /health returns 200.", isHealthy ? 1 : 0),
      gauge("quiet", "1 while the cluster is quiesced.", view.quiet ? 1 : 0),
      gauge("last_index", "Raft index of the newest entry.", view.lastIndex),
      gauge("durable_index", "Raft index up to which the log is durable on this node.", view.durableIndex),
      gauge("commit_index", "Raft index up to which entries are known to be committed.", view.commitIndex),
      gauge("applied_index", "Raft index up to which entries are applied.", applier.applied),
      gauge("waiting_commands", "Pending client commands on this node.", commands.count),
      gauge("waiting_reads", "Pending linearizable reads on this node.", reads.count),
      gauge("waiting_for_change", "Clients waiting for a change on this node.", blockingQueries.count),
      gauge("boot", "Number of times a node has started with this data directory.", log.boot),
      gauge(
        "level",
        "Cluster version (level) that all members support.",
        this.#peers.directory.levels.inForce,
      ),
      gauge("known_level", "Highest cluster version (level) that this release supports.", KNOWN_LEVEL),
      ...(space === null
        ? []
        : [
            gauge("disk_used_bytes", "Size of this node's data, excluding free pages.", space.used),
            gauge("disk_quota_bytes", "Disk quota; new values are rejected above 90% of it.", space.quota),
            gauge("disk_left_bytes", "Space remaining before new values are rejected.", bytesLeft(space)),
            ...this.#fullnessGauges(space),
            gauge(
              "database_size_bytes",
              "Size of the database, including free pages.",
              space.allocated ?? space.used,
            ),
          ]),
      gauge(
        "sync_pending_seconds",
        "Elapsed time of the disk sync in progress; 0 if there is none.",
        slowDisk.waitedMs / 1000,
      ),
      ...this.#expiryGauges(),
      counter("elections_total", "Elections started by this node.", counters.elections),
      counter("commands_total", "Client commands accepted by this node.", counters.commands),
      counter("reads_total", "Linearizable reads accepted from clients by this node.", counters.reads),
      counter("waits_total", "Blocking queries started on this node.", blockingQueries.counters.started),
      counter("waits_woken_total", "Blocking queries woken by a change.", blockingQueries.counters.woken),
      counter("messages_total", "Messages received from other nodes.", counters.messages),
      counter("truncations_total", "Log truncations caused by conflicting entries.", counters.truncations),
      counter("write_groups_total", "Transactions written and synced.", this.#groupCommit.groups),
    ];
  }

  #expiryGauges(): Metric[] {
    const { clock, kind } = this.#context;
    if (kind.type !== "store") return [];
    const overdueMs = Math.max(0, clock.wallTime() - (kind.expiries.nextAt ?? Number.POSITIVE_INFINITY));
    const help = "Time since the most overdue key on this node should have expired; 0 if no key is due.";
    return [gauge("expiry_overdue_seconds", help, overdueMs / 1000)];
  }

  #fullnessGauges(space: DiskSpace): Metric[] {
    const { full, writesRefused = full && this.#context.view.role === "Leader" } = this.#diskStatus(space);
    return [
      gauge("disk_full", "1 while this node has no disk space for new values.", full ? 1 : 0),
      gauge(
        "writes_refused",
        "1 if this node is the leader and rejects new values for lack of disk space.",
        writesRefused ? 1 : 0,
      ),
    ];
  }

  metricFamilies(): readonly MetricFamily[] {
    const { id, view, reporter } = this.#context;
    const timeoutMs = this.#context.maxElectionTimeoutMs;
    return [
      {
        name: "build_info",
        help: "Always 1. The labels identify this node and its release.",
        type: "gauge",
        samples: [{ labels: { node: id, version: RELEASE }, value: 1 }],
      },
      {
        name: "follower_lag_entries",
        help: "Entries that a follower has not acknowledged. Reported by the leader.",
        type: "gauge",
        samples: view.peers.flatMap((peer) => {
          const value = this.#context.knownLagOf(peer);
          return value === null ? [] : { labels: { follower: peer.id }, value };
        }),
      },
      {
        name: "follower_up",
        help: "1 if a follower responded within an election timeout. Reported by the leader, unless it is quiesced.",
        type: "gauge",
        samples: (view.quiet ? [] : view.peers).map(({ id: follower, contactMs }) => ({
          labels: { follower },
          value: contactMs !== null && contactMs <= timeoutMs ? 1 : 0,
        })),
      },
      reporter.syncTimes.histogram(),
    ];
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
