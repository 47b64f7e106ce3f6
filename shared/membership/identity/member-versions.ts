import {
  AUTOMATIC_CLUSTER_VERSION,
  FIRST_CLUSTER_VERSION,
  knowsClusterVersion,
  supportsClusterVersion,
} from "../../raft/cluster-version.ts";
import { members } from "../../raft/quorum.ts";
import type { Configuration, NodeId } from "../../raft/types.ts";
import { RELEASE } from "../../release.ts";
import type { Requirement } from "../../replica/messages.ts";
import type { PeerReports } from "./peer-reports.ts";

/**
 * How long a request to raise the cluster version or the state machine version stays valid. A waiting command repeats its
 * request every second. Requests expire so that a rejected command cannot cause an upgrade later.
 */
const REQUEST_LIFETIME_MS = 2000;

interface OwnVersions {
  readonly id: NodeId;
  /** The version of this node's state machine. Default: 1. */
  readonly stateMachineVersion?: number;
  /** The highest cluster version that this node's state machine supports. Default: AUTOMATIC_CLUSTER_VERSION. */
  readonly knownClusterVersion?: number;
  /** See `NodeOptions`. */
  readonly keepsFirstClusterVersion?: (() => boolean) | undefined;
}

/**
 * Tracks what each member last reported to support: the cluster version (raft/cluster-version.ts) and the state machine
 * version. The log holds the values in force. The cluster version rises to `AUTOMATIC_CLUSTER_VERSION` once all members are
 * known to support it. Higher cluster versions and the state machine version rise only when a command also needs them, so
 * that a program can be rolled back until a new command is used.
 */
export class MemberVersions {
  readonly #self: OwnVersions;
  readonly #reports: PeerReports;
  #configuration: Configuration | null = null;
  /** The cluster and state machine versions that waiting commands have requested, each with the request's expiry time. */
  readonly #requests = { level: new Map<number, number>(), stateMachineVersion: new Map<number, number>() };

  constructor(self: OwnVersions, reports: PeerReports) {
    this.#self = self;
    this.#reports = reports;
  }

  /** Sets the log's newest configuration, which takes effect as soon as it is appended. */
  setConfiguration(configuration: Configuration | null): void {
    this.#configuration = configuration;
  }

  /** The current cluster version: the log format that all members support, according to the log. */
  get inForce(): number {
    return this.#configuration?.level ?? FIRST_CLUSTER_VERSION;
  }

  get #versionInForce(): number {
    return this.#configuration?.stateMachineVersion ?? 1;
  }

  get #ownClusterVersion(): number {
    return this.#self.knownClusterVersion ?? AUTOMATIC_CLUSTER_VERSION;
  }

  get #ownVersion(): number {
    return this.#self.stateMachineVersion ?? 1;
  }

  /** Returns the release that the node last reported, or null if unknown. */
  releaseOf(id: NodeId): string | null {
    return id === this.#self.id ? RELEASE : (this.#reports.get(id)?.release ?? null);
  }

  #supports(id: NodeId, clusterVersion: number): boolean {
    return id === this.#self.id
      ? knowsClusterVersion(this.#ownClusterVersion, clusterVersion)
      : supportsClusterVersion(this.#reports.get(id), clusterVersion);
  }

  /**
   * Returns the cluster versions to which the cluster could be raised, highest first, each with the members that are known to
   * support it.
   */
  next(now = 0): { readonly level: number; readonly knownBy: readonly NodeId[] }[] {
    const { inForce } = this;
    if (inForce >= AUTOMATIC_CLUSTER_VERSION && this.#requests.level.size === 0) return [];
    if (this.#self.keepsFirstClusterVersion?.()) return [];
    // A store must not raise an object's data to its own cluster version.
    if (!knowsClusterVersion(this.#ownClusterVersion, inForce)) return [];
    return [AUTOMATIC_CLUSTER_VERSION, ...this.#unexpiredRequests("level", now)]
      .filter((clusterVersion) => clusterVersion > inForce)
      .sort((a, b) => b - a)
      .map((clusterVersion) => ({
        level: clusterVersion,
        knownBy: this.#membersWhere((id) => this.#supports(id, clusterVersion)),
      }));
  }

  /**
   * Whether the cluster version is above `clusterVersion`, or its state machine version is above `stateMachineVersion`,
   * according to the log.
   */
  isAbove(clusterVersion: number, stateMachineVersion: number): boolean {
    return this.inForce > clusterVersion || this.#versionInForce > stateMachineVersion;
  }

  /** Whether all members have reported that they support `clusterVersion`. */
  allSupport(clusterVersion: number): boolean {
    return this.#membersWhere((id) => !this.#supports(id, clusterVersion)).length === 0;
  }

  /** Names the members that keep the cluster below `clusterVersion`, for an error message. Null if this node knows of none. */
  whyBelow(clusterVersion: number, leader: NodeId | null): string | null {
    const older = this.membersWithout(clusterVersion);
    const others = this.#membersWhere((id) => id !== this.#self.id && id !== leader);
    const silent = others.filter((id) => !this.#supports(id, clusterVersion) && !older.includes(id));
    const causes = [
      ...older.map((id) => `member ${id} last ran an older release or program`),
      ...silent.map((id) => `member ${id} has not reported its release to node ${this.#self.id}`),
    ];
    if (causes.length > 0) return causes.join("; ");
    // A follower may remember a member that its leader has not heard since a restart.
    if (leader === null || leader === this.#self.id || others.length === 0) return null;
    return `leader ${leader} may be waiting for member ${others.join(" or ")}`;
  }

  /** Returns the members that have reported that they do not support `clusterVersion`. Empty once the cluster has reached it. */
  membersWithout(clusterVersion: number): NodeId[] {
    if (this.inForce >= clusterVersion) return [];
    const hasReported = (id: NodeId) => id === this.#self.id || this.#reports.get(id)?.level !== undefined;
    return this.#membersWhere((id) => hasReported(id) && !this.#supports(id, clusterVersion));
  }

  /**
   * Forgets the reported cluster versions of the members that do not support `clusterVersion`. A member may have been upgraded while
   * the cluster was quiesced, and its next message reports its cluster version again.
   */
  forgetWithout(clusterVersion: number): void {
    for (const report of this.#reports.values())
      if (!supportsClusterVersion(report, clusterVersion)) report.level = undefined;
  }

  /**
   * Returns the requested state machine versions to which the cluster could be raised, highest first, each with the members
   * that support it. Empty while the cluster is at its first version, because members at that version would not store a
   * version.
   */
  nextStateMachineVersions(now: number): { readonly version: number; readonly knownBy: readonly NodeId[] }[] {
    if (this.#ownVersion <= this.#versionInForce || this.inForce === FIRST_CLUSTER_VERSION) return [];
    return this.#unexpiredRequests("stateMachineVersion", now)
      .filter((version) => version > this.#versionInForce && version <= this.#ownVersion)
      .sort((a, b) => b - a)
      .map((version) => ({ version, knownBy: this.#membersWhere((id) => this.#versionOf(id) >= version) }));
  }

  #versionOf(id: NodeId): number {
    return id === this.#self.id ? this.#ownVersion : (this.#reports.get(id)?.stateMachineVersion ?? 1);
  }

  /**
   * Records that a command on some member waits for a cluster version or a state machine version. Values that this node does not support are
   * ignored.
   */
  request({ level, stateMachineVersion: version }: Requirement, now: number): void {
    const until = now + REQUEST_LIFETIME_MS;
    if (
      level !== undefined &&
      level > AUTOMATIC_CLUSTER_VERSION &&
      knowsClusterVersion(this.#ownClusterVersion, level)
    )
      this.#requests.level.set(level, until);
    if (version !== undefined && version <= this.#ownVersion)
      this.#requests.stateMachineVersion.set(version, until);
  }

  /** Whether `next` and `nextStateMachineVersions` return nothing until the next request or configuration. */
  isSettled(now: number): boolean {
    const { level, stateMachineVersion } = this.#requests;
    const isRequested = [...level.values(), ...stateMachineVersion.values()].some((until) => until > now);
    return this.inForce >= AUTOMATIC_CLUSTER_VERSION && !isRequested;
  }

  #unexpiredRequests(what: keyof Requirement, now: number): number[] {
    const requests = this.#requests[what];
    for (const [value, until] of requests) if (until <= now) requests.delete(value);
    return [...requests.keys()];
  }

  #membersWhere(holds: (id: NodeId) => boolean): NodeId[] {
    const configuration = this.#configuration;
    const all = configuration === null ? [] : [...members(configuration), ...(configuration.learners ?? [])];
    return all.map(({ id }) => id).filter(holds);
  }
}
