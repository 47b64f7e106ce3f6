import { TLS_REQUIRED } from "../../../ec2-node/tls/tls-problem.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import type { DiskStatus } from "../../../shared/text/disk-notice.ts";
import { printable } from "../../../shared/text/printable.ts";
import { fieldsOf } from "../../../shared/util/json.ts";
import { tokenAdvice } from "../arguments/secrets.ts";
import type { JsonReply } from "./http-json.ts";
import { requestJson } from "./http-json.ts";

/** The part of a node's /status that the command line uses. */
export interface ReportedStatus {
  readonly node: string;
  readonly state: string;
  readonly term: number;
  readonly leader: string | null;
  /** The total number of client commands in the node's log, including compacted ones. */
  readonly logLength: number;
  readonly commitIndex: number;
  readonly lastIndex: number;
  readonly clusterSize: number;
  readonly peers: readonly {
    readonly id: string | null;
    readonly address: string;
    readonly lag: number | null;
    /** Why RPCs to this peer fail. */
    readonly problem?: string;
  }[];
  /** Whether the cluster is quiesced: it sends no heartbeats until the next request. */
  readonly quiet: boolean;
  /** Why the node is not participating in the cluster, or null. */
  readonly problem: string | null;
  /** Absent in release 0.1. */
  readonly disk?: DiskStatus | undefined;
  /** Absent while the node belongs to no cluster. */
  readonly clusterId?: string;
  /** The cluster version. Absent in release 0.1. */
  readonly level?: number;
  /** The node's release. Absent before 0.4. */
  readonly version?: string;
  readonly isLearner?: true;
  /** The node lacks entries that were committed an election timeout ago. */
  readonly lacksEntries?: true;
  /** Why writes cannot commit, or null if they can. Absent if the node's release does not report this. */
  readonly writeProblem?: string | null;
}

/** A node's answer, or why there is none. */
export type NodeReport =
  /** The node has responded. `healthNote` is the failure reason or the warning from its /health. */
  | {
      readonly url: string;
      readonly status: ReportedStatus;
      readonly healthy: boolean;
      readonly healthNote?: string;
    }
  | {
      readonly url: string;
      readonly status: null;
      readonly reason: string;
      /** The URL addresses a Raft group that has never been written, or a member of such a group. */
      readonly isEmptyGroup?: true;
      /** The URL came from another member and not from the user, so it may be reachable only inside the cluster's network. */
      readonly isUnconfirmed?: true;
      /** The node is up, but does not show its status to this caller. */
      readonly isDenied?: true;
    };

/** Asks the node at `url` for its status. Never rejects. */
export async function reportOf(url: string, token: string | null, timeoutMs: number): Promise<NodeReport> {
  const request = { token, timeoutMs };
  try {
    const [reply, health] = await Promise.all([
      requestJson(`${url}/status?log=1`, request),
      requestJson(`${url}/health`, request),
    ]);
    if (fieldsOf(reply.body).code === TLS_REQUIRED) {
      return { url, status: null, reason: "requires TLS; use https:// and --ca" };
    }
    if (reply.status === 401) {
      const said = token === null ? "requires a token" : "rejected the token";
      return { url, status: null, reason: `${said}; ${tokenAdvice(token !== null)}`, isDenied: true };
    }
    const { code } = fieldsOf(reply.body);
    if (code === "no-group") return { url, status: null, reason: "empty", isEmptyGroup: true };
    if (code === "stopped") return { url, status: null, reason: "stopped" };
    if (code === "forbidden" || code === "protected" || code === "bad-group-name") {
      const reason = printable(String(fieldsOf(reply.body).detail));
      return { url, status: null, reason, ...(code !== "bad-group-name" && { isDenied: true }) };
    }
    const status = reply.status === 200 ? readStatus(reply.body) : null;
    if (status === null) return { url, status: null, reason: `not a Raft Lite node (HTTP ${reply.status})` };
    return { url, status, ...readHealth(health) };
  } catch (error) {
    const details = error instanceof RaftLiteError ? error.details : {};
    return { url, status: null, reason: String(details.reason ?? error) };
  }
}

export function readHealth({ status, body }: JsonReply): { healthy: boolean; healthNote?: string } {
  const { reason, warning } = fieldsOf(body);
  const note = reason ?? warning;
  return { healthy: status === 200, ...(typeof note === "string" && { healthNote: note }) };
}

/** Parses a /status body. Returns null if it is not a node's status, because another program may be listening on the port. */
export function readStatus(body: unknown): ReportedStatus | null {
  const status = fieldsOf(body);
  const raft = fieldsOf(status.raft);
  const { node, state, term, leader, log, logStart, commitIndex } = status;
  if (typeof node !== "string" || typeof state !== "string") return null;
  if (!isNumber(term) || !isNumber(commitIndex) || !Array.isArray(log)) return null;
  const peers = readPeers(raft.peers);
  // Once the cluster is bootstrapped, nodes in the peer list that have never joined do not count towards the majority.
  const open = Number(raft.commitIndex) > 0 ? peers.filter(({ id }) => id === null).length : 0;
  return {
    node,
    state,
    term,
    leader: typeof leader === "string" ? leader : null,
    logLength: (isNumber(logStart) ? logStart : 0) + log.length,
    commitIndex,
    lastIndex: isNumber(raft.lastIndex) ? raft.lastIndex : 0,
    clusterSize: isNumber(raft.clusterSize) ? raft.clusterSize - open : peers.length + 1,
    peers,
    quiet: raft.quiet === true,
    problem: typeof raft.problem === "string" ? raft.problem : null,
    disk: readDisk(raft.disk),
    ...(typeof raft.clusterId === "string" && { clusterId: raft.clusterId }),
    ...(isNumber(raft.level) && { level: raft.level }),
    ...(typeof raft.version === "string" && { version: raft.version }),
    ...(raft.learner === true && { isLearner: true }),
    ...(raft.lacksEntries === true && { lacksEntries: true }),
    ...((raft.writeProblem === null || typeof raft.writeProblem === "string") && {
      writeProblem: raft.writeProblem,
    }),
  };
}

function readDisk(disk: unknown): DiskStatus | undefined {
  const { used, quota, left, full, writesRefused } = fieldsOf(disk);
  if (!isNumber(used) || !isNumber(quota)) return undefined;
  return {
    used,
    quota,
    ...(isNumber(left) && { left }),
    ...(typeof full === "boolean" && { full }),
    ...(typeof writesRefused === "boolean" && { writesRefused }),
  };
}

function readPeers(list: unknown): ReportedStatus["peers"] {
  return (Array.isArray(list) ? list : []).map(fieldsOf).flatMap(({ id, address, lag, problem }) => {
    if (typeof address !== "string") return [];
    return {
      id: typeof id === "string" ? id : null,
      address,
      lag: isNumber(lag) ? lag : null,
      ...(typeof problem === "string" && { problem }),
    };
  });
}

function isNumber(value: unknown): value is number {
  return typeof value === "number";
}
