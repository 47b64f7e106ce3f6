import type { PeerDirectory } from "../membership/discovery/peer-directory.ts";
import { KNOWN_CLUSTER_VERSION } from "../raft/cluster-version.ts";
import type { NodeId } from "../raft/types.ts";
import { RELEASE } from "../release.ts";
import type { RaftReader } from "../replica/core.ts";
import type { DiskQuota } from "../replica/disk/disk-quota.ts";
import { bytesLeft } from "../replica/disk/disk-quota.ts";
import type { GroupCommit } from "../replica/disk/group-commit.ts";
import type { SlowDisk } from "../replica/disk/slow-disk.ts";
import type { DurableView } from "../replica/durable-view.ts";
import type { Metric, MetricFamily } from "../replica/observe/metrics.ts";
import { counter, gauge } from "../replica/observe/metrics.ts";
import type { NodeReporter } from "../replica/observe/node-reporter.ts";
import type { Policy } from "../replica/policy.ts";
import type { Reads } from "../replica/reads/reads.ts";
import type { Applier } from "../replica/state-machine/applier.ts";
import type { Writes } from "../replica/writes/writes.ts";
import type { LogStore } from "../storage/log-store.ts";
import type { ClusterSpace } from "./disk/cluster-space.ts";
import { diskStatusOf, spaceOf } from "./disk/disk-status.ts";

interface MetricsParts {
  readonly applier: Applier;
  readonly clusterSpace: ClusterSpace;
  readonly directory: PeerDirectory;
  readonly diskQuota: DiskQuota;
  readonly durable: DurableView;
  readonly id: NodeId;
  readonly groupCommit: GroupCommit;
  readonly log: LogStore;
  readonly policy: Policy;
  readonly raft: RaftReader;
  readonly reads: Reads;
  readonly reporter: NodeReporter;
  readonly slowDisk: SlowDisk;
  readonly writes: Writes;
}

/** Builds a running node's metrics. */
export class MetricsReader {
  readonly #parts: MetricsParts;

  constructor(parts: MetricsParts) {
    this.#parts = parts;
  }

  /** `isHealthy` comes from `RaftNode.health`, which also covers a node that has stopped or is restarting from a snapshot. */
  read(isHealthy: boolean): readonly Metric[] {
    const { applier, directory, durable, groupCommit, log, policy, reads, reporter, slowDisk, writes } =
      this.#parts;
    const { view } = durable;
    const blockingReads = reads.blocking;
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
      gauge("waiting_commands", "Pending client commands on this node.", writes.count),
      gauge("waiting_reads", "Pending linearizable reads on this node.", reads.waiting),
      gauge("waiting_for_change", "Clients waiting for a change on this node.", blockingReads.count),
      gauge("boot", "Number of times a node has started with this data directory.", log.boot),
      gauge("level", "Cluster version (level) that all members support.", directory.versions.inForce),
      gauge(
        "known_level",
        "Highest cluster version (level) that this release supports.",
        KNOWN_CLUSTER_VERSION,
      ),
      ...this.#diskGauges(),
      gauge(
        "sync_pending_seconds",
        "Elapsed time of the disk sync in progress; 0 if there is none.",
        slowDisk.waitedMs / 1000,
      ),
      ...(policy.metrics?.() ?? []),
      counter("elections_total", "Elections started by this node.", counters.elections),
      counter("commands_total", "Client commands accepted by this node.", counters.commands),
      counter("reads_total", "Linearizable reads accepted from clients by this node.", counters.reads),
      counter("waits_total", "Blocking queries started on this node.", blockingReads.counters.started),
      counter("waits_woken_total", "Blocking queries woken by a change.", blockingReads.counters.woken),
      counter("messages_total", "Messages received from other nodes.", counters.messages),
      counter("truncations_total", "Log truncations caused by conflicting entries.", counters.truncations),
      counter("write_groups_total", "Transactions written and synced.", groupCommit.groups),
    ];
  }

  #diskGauges(): Metric[] {
    const parts = this.#parts;
    const space = spaceOf(parts);
    if (space === null) return [];
    const status = diskStatusOf(space, parts);
    const { used, quota, full } = status;
    // Only an active leader's status has `writesRefused`. A quiesced leader goes by its own disk.
    const writesRefused = status.writesRefused ?? (full && parts.durable.view.role === "Leader");
    return [
      gauge("disk_used_bytes", "Size of this node's data, excluding free pages.", used),
      gauge("disk_quota_bytes", "Disk quota; new values are rejected above 90% of it.", quota),
      gauge("disk_left_bytes", "Space remaining before new values are rejected.", bytesLeft(space)),
      gauge("disk_full", "1 while this node has no disk space for new values.", full ? 1 : 0),
      gauge(
        "writes_refused",
        "1 if this node is the leader and rejects new values for lack of disk space.",
        writesRefused ? 1 : 0,
      ),
      gauge("database_size_bytes", "Size of the database, including free pages.", space.allocated ?? used),
    ];
  }

  readFamilies(): readonly MetricFamily[] {
    const { durable, id, raft, reporter } = this.#parts;
    const { view } = durable;
    const timeoutMs = raft.maxElectionTimeoutMs();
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
          const value = durable.knownLagOf(peer);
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
}
