import type { NodeId } from "../raft/types.ts";
import type { Findings } from "./findings.ts";
import type { RecordedElectorate, RecordedVotes } from "./recorded-elections.ts";
import { RecordedElections } from "./recorded-elections.ts";
import { RecordedLog } from "./recorded-log.ts";
import type { RecordedConfiguration } from "./records.ts";

export interface RecordedCluster {
  readonly clusterId: string;
  readonly log: RecordedLog;
  readonly elections: RecordedElections;
  /** For each node id, the store ids (data directory ids) that the node had in any configuration of the cluster. */
  readonly members: Map<NodeId, Set<string>>;
}

/**
 * The clusters that appear in the recordings. Usually there is one. More appear if a recording comes from another cluster's
 * machine, or if a first leader died before replicating its first entry.
 */
export class RecordedClusters {
  readonly #findings: Findings;
  readonly #clusters = new Map<string, RecordedCluster>();

  constructor(findings: Findings) {
    this.#findings = findings;
  }

  get all(): readonly RecordedCluster[] {
    return [...this.#clusters.values()];
  }

  of(clusterId: string): RecordedCluster {
    return this.#clusters.getOrInsertComputed(clusterId, () => ({
      clusterId,
      log: new RecordedLog(this.#findings),
      elections: new RecordedElections(this.#findings),
      members: new Map(),
    }));
  }

  /** Records a configuration that was in a log of its cluster. */
  configured({ index, clusterId, voters }: RecordedConfiguration): void {
    const { members, log } = this.of(clusterId);
    log.configured(index, voters);
    for (const voter of voters) {
      if (voter !== null) members.getOrInsertComputed(voter[0], () => new Set()).add(voter[1]);
    }
  }

  conclude(votes: RecordedVotes, electorates: readonly RecordedElectorate[]): void {
    for (const { log, elections } of this.all) {
      elections.conclude(votes, electorates);
      log.conclude(elections.all);
    }
    for (const [one, other] of pairsSharingStore(this.all)) this.#checkRivals(one, other);
  }

  /** Checks two clusters that share a member's data directory. At most one of the two may have committed entries. */
  #checkRivals(one: RecordedCluster, other: RecordedCluster): void {
    const mine = one.log.lastClaim;
    const theirs = other.log.lastClaim;
    if (mine !== null && theirs !== null) {
      const message = `clusters ${one.clusterId} and ${other.clusterId} share a member, and both have committed entries`;
      this.#findings.add("one-cluster", message, mine, theirs);
    }
    // Next, check that the two clusters had no different leaders in one term. Skip the check if a node id has different data
    // directories in them: that voter lost its disk before the first commit, so it may legitimately have voted twice in a
    // term.
    if (shareIdOnly(one, other)) return;
    for (const [term, leader] of one.elections.leaders) {
      const rival = other.elections.leaders.get(term);
      if (rival === undefined || rival.store === leader.store) continue;
      const message = `${leader.node} and ${rival.node} were both leader in term ${term}`;
      this.#findings.add("election-safety", message, leader.where, rival.where);
    }
  }
}

/**
 * At most this many clusters are compared for one data directory. Only forged recordings have more, and the limit
 * bounds their cost.
 */
const maxClustersPerStore = 32;

/** Pairs of clusters that have a data directory in common. */
function pairsSharingStore(
  clusters: readonly RecordedCluster[],
): (readonly [one: RecordedCluster, other: RecordedCluster])[] {
  const ofStore = new Map<string, RecordedCluster[]>();
  return clusters.flatMap((cluster) => {
    const others = new Set<RecordedCluster>();
    for (const [id, stores] of cluster.members) {
      for (const store of stores) {
        const known = ofStore.getOrInsertComputed(`${id} ${store}`, () => []);
        for (const other of known) others.add(other);
        if (known.length < maxClustersPerStore) known.push(cluster);
      }
    }
    return [...others].map((other) => [other, cluster] as const);
  });
}

/** Whether some id stands for different data directories in the two clusters. */
function shareIdOnly(one: RecordedCluster, other: RecordedCluster): boolean {
  return [...one.members].some(([id, stores]) => {
    const others = other.members.get(id);
    return others !== undefined && ![...stores].some((store) => others.has(store));
  });
}
