import { RaftLiteError } from "../errors.ts";
import { Evidence } from "./evidence.ts";
import type { Where } from "./findings.ts";
import { placeOfWhere, whereOf } from "./findings.ts";
import type { NumberedFile, RecordingFile } from "./read-recording.ts";
import { readRecording } from "./read-recording.ts";
import type { RecordedCluster } from "./recorded-clusters.ts";
import { RecordedReplica } from "./recorded-replica.ts";
import type { FileHeader, FlightRecord } from "./records.ts";
import { segmentLines } from "./segment-lines.ts";
import type { ClusterSummary, RecordingSummary, Verdict } from "./verdict.ts";

/** At most this many bytes of a line are shown with a finding. Every record that a node writes is shorter. */
const maxBytes = 1 << 16;

/**
 * Checks that the recordings of a cluster's nodes are intact, and that together they satisfy Raft's safety properties.
 * Missing parts are reported, but are not errors. The order of events on different nodes is derived from terms and indexes
 * alone, not from clocks.
 *
 * Throws `recording-given-twice` or `recording-too-new`, and passes on read errors.
 */
export async function verifyRecordings(files: readonly RecordingFile[]): Promise<Verdict> {
  const evidence = new Evidence();
  const replicas: RecordedReplica[] = [];
  const recordings: RecordingSummary[] = [];
  for (const recording of groupFiles(files)) {
    let replica: RecordedReplica | undefined;
    const isWhole = await readRecording(recording, evidence, (record, where) => {
      // The cast is safe, because `readRecording` has checked that the first record is a file header.
      replica ??= new RecordedReplica(record as FlightRecord & FileHeader, evidence);
      replica.take(record, where);
    });
    if (replica === undefined) continue;
    replica.conclude(isWhole);
    replicas.push(replica);
    recordings.push(replica.summary(recording.length));
  }
  const { clusters, findings } = evidence;
  clusters.conclude(evidence.votes, replicas);
  noteMissing(evidence, recordings);
  const placeOf = (where: Where) => {
    const { file, line } = placeOfWhere(where);
    return { path: files[file]!.path, line };
  };
  const places = findings.kept.flatMap(({ records }) => records);
  const texts = await readTexts(files, places);
  return {
    accepted: findings.count === 0,
    recordings,
    clusters: clusters.all.flatMap(summaryOf),
    gaps: evidence.gaps.map(({ record, ...gap }) => ({
      ...gap,
      ...(record === null ? { path: null, line: null } : placeOf(record)),
    })),
    findings: findings.kept.map((finding) => ({
      ...finding,
      records: finding.records.map((where) => ({ ...placeOf(where), text: texts.get(where) ?? "" })),
    })),
    findingCount: findings.count,
  };
}

/** Groups the files by recording, and sorts each recording's files by number. */
function groupFiles(files: readonly RecordingFile[]): readonly NumberedFile[][] {
  const recordings = Map.groupBy(files.entries(), ([, { node, store }]) => `${node} ${store}`);
  for (const list of recordings.values()) {
    list.sort(([, a], [, b]) => a.segment - b.segment);
    for (const [at, [, file]] of list.entries()) {
      const before = list[at - 1]?.[1];
      if (before?.segment === file.segment) throw givenTwice(before, file);
    }
  }
  return [...recordings.values()].sort(([a], [b]) => (a![1].node < b![1].node ? -1 : 1));
}

/** Reports a gap for each member without a recording, in every cluster that has committed an entry. */
function noteMissing(evidence: Evidence, recordings: readonly RecordingSummary[]): void {
  const recorded = new Set(recordings.map(({ node, store }) => `${node} ${store}`));
  for (const { clusterId, log, members } of evidence.clusters.all) {
    if (log.committed === 0) continue;
    for (const [id, stores] of members) {
      for (const store of stores) {
        if (recorded.has(`${id} ${store}`)) continue;
        const name = stores.size > 1 ? `${id} with store ${store}` : id;
        evidence.gap("missing", `no recording found for ${name}, a member of cluster ${clusterId}`, null);
      }
    }
  }
}

/** Returns the cluster's summary as a one-item list, or an empty list if it never had a leader or a commit. */
function summaryOf({ clusterId, log, elections }: RecordedCluster): ClusterSummary[] {
  const leaders = [...elections.leaders.values()]
    .map(({ term, node }) => ({ term, node }))
    .sort((a, b) => a.term - b.term);
  return leaders.length === 0 && log.committed === 0 ? [] : [{ clusterId, leaders, commit: log.committed }];
}

function givenTwice(one: RecordingFile, other: RecordingFile): RaftLiteError {
  return new RaftLiteError(
    "recording-given-twice",
    `${one.path} and ${other.path} are both file ${one.segment} of node ${one.node}, store ${one.store}; ` +
      "pass only one of them. The other is a copy, or was written by a copy of the data directory.",
    { details: { paths: [one.path, other.path] } },
  );
}

/**
 * Returns the text of the lines at `places`, to be shown with findings. The files are read again, because the checker does
 * not keep the text.
 */
async function readTexts(
  files: readonly RecordingFile[],
  places: readonly Where[],
): Promise<ReadonlyMap<Where, string>> {
  const texts = new Map<Where, string>();
  const decoder = new TextDecoder();
  for (const [file, wanted] of Map.groupBy(places, (where) => placeOfWhere(where).file)) {
    for await (const lines of segmentLines(files[file]!.read())) {
      for (const { number, bytes } of lines) {
        const where = whereOf(file, number);
        if (wanted.includes(where)) texts.set(where, decoder.decode(bytes.subarray(0, maxBytes)));
      }
      if (wanted.every((where) => texts.has(where))) break;
    }
  }
  return texts;
}
