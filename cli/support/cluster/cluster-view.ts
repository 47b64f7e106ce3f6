import { namesCause } from "../../../shared/protocol/released-texts.ts";
import type { DiskNotice } from "../../../shared/text/disk-notice.ts";
import { diskNotice } from "../../../shared/text/disk-notice.ts";
import { printable } from "../../../shared/text/printable.ts";
import { textTable } from "../terminal/text-table.ts";
import type { NodeReport, ReportedStatus } from "./node-report.ts";

export interface ClusterView {
  /** The leader of the newest term among those that answered. */
  readonly leader: ReportedStatus | null;
  /** Whether the nodes belong to one cluster, in which a majority follows one leader and accepts its entries. */
  readonly quorum: boolean;
  /** A quorum could not be confirmed, but may exist: a node denied access to its status. */
  readonly isUnknown?: true;
  /** The quorum's leader, or why there is no quorum: one line. */
  readonly summary: string;
}

/** Derives the cluster's state from the nodes' responses. */
export function assessCluster(reports: readonly NodeReport[]): ClusterView {
  const answers = reports.flatMap(({ status }) => status ?? []);
  // A Raft group that has never been written has no leader yet, but counts as having a quorum. A member reports an empty
  // group only after a second member has confirmed it, so two of the three members are up.
  if (answers.length === 0 && reports.some((report) => report.status === null && report.isEmptyGroup))
    return { leader: null, quorum: true, summary: "the group is empty; the first write will create it" };
  const clusters = Map.groupBy(
    answers.filter(({ clusterId }) => clusterId !== undefined),
    ({ clusterId }) => clusterId,
  );
  if (clusters.size > 1) {
    const named = [...clusters].map(([id, nodes]) => `${nodes.map(({ node }) => node).join(", ")} in ${id}`);
    const summary = printable(`the nodes belong to different clusters: ${named.join("; ")}`);
    return { leader: null, quorum: false, summary };
  }
  const view = assessMajority(reports);
  const problem = view.quorum ? writeProblem(answers, view.leader) : (view.leader?.writeProblem ?? null);
  if (problem !== null)
    return { ...view, quorum: false, summary: printable(`writes cannot commit: ${problem}`) };
  const denied = reports.filter((report) => report.status === null).find(({ isDenied }) => isDenied);
  if (view.quorum || denied === undefined) return view;
  const summary = printable(`the cluster's state is unknown: ${denied.url} denied access (${denied.reason})`);
  return { ...view, isUnknown: true, summary };
}

/** Returns why writes cannot commit, or null. The leader reports this, and its followers repeat it. */
function writeProblem(answers: readonly ReportedStatus[], leader: ReportedStatus | null): string | null {
  if (leader !== null) return leader.writeProblem ?? null;
  const term = Math.max(...answers.map((status) => status.term));
  return answers.find((status) => status.term === term && status.writeProblem)?.writeProblem ?? null;
}

/**
 * Decides whether there is a quorum: a majority reports the same leader and term, and that leader responds. If only some
 * nodes were queried, one healthy node of the newest term is enough, because it has heard a majority or its leader within an
 * election timeout.
 */
function assessMajority(reports: readonly NodeReport[]): ClusterView {
  const answers = reports.filter((report) => report.status !== null);
  if (answers.length === 0) return { leader: null, quorum: false, summary: "no quorum: no node responded" };
  const newest = Math.max(...answers.map(({ status }) => status.term));
  const size = Math.max(...answers.map(({ status }) => status.clusterSize));
  const needed = Math.floor(size / 2) + 1;
  const leader =
    answers.find(({ status }) => status.state === "Leader" && status.term === newest)?.status ?? null;
  const followers = new Set(
    answers
      .filter(({ status }) => leader !== null && status.leader === leader.node && status.term === leader.term)
      .filter(({ status }) => !status.isLearner)
      .map(({ status }) => status.node),
  );
  if (followers.size >= needed) {
    return { leader, quorum: true, summary: `${followers.size} of ${size} nodes follow ${leader?.node}` };
  }
  // A majority of quiesced nodes counts as a quorum even without a known leader. An idle Durable Object forgets its
  // leader when it is evicted from memory, and finds it again at the next request.
  const isQuiesced = answers.filter(({ status }) => status.quiet && status.term === newest);
  const quiet = new Set(isQuiesced.map(({ status }) => status.node)).size;
  if (quiet >= needed) {
    return { leader, quorum: true, summary: `${quiet} of ${size} nodes are quiesced until needed` };
  }
  const healthy = answers.find((report) => report.healthy && report.status.term === newest);
  const asked = reports.filter((report) => report.status !== null || !report.isUnconfirmed);
  if (asked.length < size && healthy !== undefined) {
    const name = healthy.status === leader ? "a majority" : (healthy.status.leader ?? "its leader");
    return { leader, quorum: true, summary: `${healthy.status.node} is in contact with ${name}` };
  }
  const up = new Set(answers.filter(({ status }) => !status.isLearner).map(({ status }) => status.node)).size;
  const required = `a majority is ${needed}`;
  const found =
    leader !== null
      ? `${followers.size} of ${size} nodes follow ${leader.node}, and ${required}`
      : up < needed
        ? `no leader; ${up} of ${size} nodes responded, and ${required}`
        : `no leader has been elected, although ${up} of ${size} nodes responded`;
  return { leader, quorum: false, summary: `no quorum: ${found}` };
}

/** Returns a notice about full disks, or null if all responding nodes have space. */
export function assessDisks(reports: readonly NodeReport[]): DiskNotice | null {
  const { leader } = assessCluster(reports);
  const answers = reports.flatMap(({ status }) => status ?? []);
  const disks = answers.map((status) => ({
    id: status.node,
    isLeader: status === leader,
    disk: status.disk,
  }));
  return diskNotice(disks, Math.max(1, ...answers.map(({ clusterSize }) => clusterSize)));
}

/** The last line of `status`, and its exit code. */
export function statusVerdict(reports: readonly NodeReport[]): { summary: string; exitCode: 0 | 1 } {
  const { quorum, summary } = assessCluster(reports);
  if (!quorum || !assessDisks(reports)?.writesRefused) return { summary, exitCode: quorum ? 0 : 1 };
  return { summary: `${summary}, but the cluster is full and is rejecting writes`, exitCode: 1 };
}

/** The table of `status` and `start`: a heading, a line for each node, one for each problem, and a notice of full disks. */
export function clusterTable(
  reports: readonly NodeReport[],
  { hasVersions = false }: { readonly hasVersions?: boolean } = {},
): string[] {
  const { leader } = assessCluster(reports);
  const rows = reports.map((report) => [...row(report, reports, leader), lastCell(report, hasVersions)]);
  const head = [
    "node",
    "role",
    "term",
    "leader",
    "log",
    "commit",
    "lag",
    "address",
    hasVersions ? "version" : "",
  ];
  const problems = reports.flatMap(problemLines);
  const disks = assessDisks(reports);
  return [
    ...textTable([head, ...rows]),
    ...problems.map(printable),
    ...(disks === null ? [] : [disks.title, ...disks.lines.map((line) => `  ${printable(line)}`)]),
  ];
}

/**
 * Returns the line about a node's problem. Omits what the summary already says: that there is no leader, or why writes
 * cannot commit.
 */
function problemLines(report: NodeReport): string[] {
  if (report.status === null) return [];
  const { node, leader, problem, writeProblem } = report.status;
  const { healthNote = null } = report;
  const isSaid = healthNote === writeProblem || (leader === null && !namesCause(healthNote ?? ""));
  const line = problem ?? (isSaid ? null : healthNote);
  return line === null ? [] : [`${node}: ${line}`];
}

function row(
  report: NodeReport,
  reports: readonly NodeReport[],
  leader: ReportedStatus | null,
): readonly string[] {
  const { url, status } = report;
  if (status === null) {
    const peer = reports
      .flatMap((other) => other.status?.peers ?? [])
      .find((known) => known.address === url && known.id !== null);
    const known = leader?.peers.find((candidate) => candidate.address === url);
    return [peer?.id ?? "?", "-", "-", "-", "-", "-", shown(known?.lag), url];
  }
  return [
    status.node,
    status.state,
    shown(status.term),
    status.leader ?? "-",
    shown(status.logLength),
    shown(status.commitIndex),
    shown(lagOf(status, leader)),
    url,
  ];
}

function lastCell(report: NodeReport, hasVersions: boolean): string {
  if (report.status === null) return `(${report.reason})`;
  return hasVersions ? (report.status.version ?? "<0.4") : "";
}

/**
 * Returns how many entries a node is behind the leader, or null if there is no leader. Uses the lag that the leader reports,
 * or else the difference of the last indexes.
 */
export function lagOf(status: ReportedStatus, leader: ReportedStatus | null): number | null {
  if (leader === null) return null;
  if (leader.node === status.node) return 0;
  const known = leader.peers.find((peer) => peer.id === status.node)?.lag;
  return known ?? Math.max(0, leader.lastIndex - status.lastIndex);
}

function shown(value: number | null | undefined): string {
  return value == null ? "-" : String(value);
}
