import { spawnSync } from "node:child_process";
import type { DisposableTempDir } from "node:fs";
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findRecordings } from "../cli/verify/find-recordings.ts";
import { createFlightRecorder } from "../ec2-node/recording/flight-recorder.ts";
import type { NodeRecorder } from "../shared/node/observe/recorder.ts";
import type { Work } from "../shared/raft/types.ts";
import { LineWriter } from "../shared/recording/record-line.ts";
import { Recorder } from "../shared/recording/recorder.ts";
import { segmentFileName } from "../shared/recording/segment-name.ts";
import { verifyRecordings } from "../shared/recording/verify.ts";
import type { LogEntry } from "../shared/storage/entry.ts";
import type { Turn } from "../test/shared/recording/turns.ts";
import { openingOf, workOf } from "../test/shared/recording/turns.ts";
import { inTurn, median } from "./figures.ts";
import { readFlags } from "./flags.ts";
import { markdownHead, markdownRow } from "./tables.ts";

const USAGE = `node bench/flight-recorder.ts [--rounds 7] [--verify]

What the flight recorder costs a node, how fast its files grow, and what it takes to judge them. The first table is the processor time
that the node itself needs for a put of 256 bytes, in groups of several sizes. The columns take turns, round by round: nothing
recorded, the recorder alone, and the recorder with its files. --verify: also writes five recordings of 64 MB of a busy cluster and
judges them.`;

// `judge`: for the process that this one starts (measureVerify).
const flags = readFlags(USAGE, { rounds: 7, verify: false, judge: "" });
const putsPerRound = 200_000;
const bytes = new Uint8Array(256).fill(120);
const realClock = { now: () => performance.now(), wallTime: () => Date.now() };

const voters = ["A", "B", "C", "D", "E"].map((id) => ({
  id,
  storeId: `store${id}`,
  address: `http://${id}`,
}));
const configuration = { clusterId: "cluster", slots: voters };

function entryOf(index: number): LogEntry {
  const origin = { node: "A", boot: 1, sequence: index, floor: 0 };
  const data = { time: 1, origin, schema: 1, bytes };
  return { index, term: 1, kind: "command", size: bytes.length, ordinal: index - 1, data };
}

const quiet = workOf(0, {});

/** Calls a recorder as a leader's node does, for each group: appended, durable, committed, applied. */
class Leader {
  readonly #recorder: NodeRecorder;
  #last = 0;
  #write = 0;

  constructor(recorder: NodeRecorder, id = "A") {
    this.#recorder = recorder;
    recorder.opened(openingOf([], { id, storeId: `store${id}` }));
    const follows =
      id === "A"
        ? ({ type: "leader", term: 1 } as const)
        : ({ type: "follows", term: 1, leader: "A" } as const);
    this.#turn([{ type: "term", term: 1 }], [], { hardState: { term: 1, votedFor: "A" } });
    this.puts([{ ...entryOf(1), kind: "configuration", configuration }], [follows]);
  }

  #turn(trace: Work["trace"], entries: readonly LogEntry[], rest: Pick<Turn, "hardState"> = {}): void {
    const persist = { number: ++this.#write, entries, ...rest };
    this.#recorder.worked({ ...quiet, trace, persist }, entries);
    this.#recorder.durable(this.#write);
  }

  puts(entries: readonly LogEntry[], trace: Work["trace"] = []): void {
    const previous = this.#last;
    this.#last = entries.at(-1)!.index;
    this.#turn(trace, entries);
    const committed = { type: "committed", index: this.#last, previous } as const;
    this.#recorder.worked({ ...quiet, trace: [committed] }, []);
    this.#recorder.applied(this.#last);
  }
}

const nothing: NodeRecorder = {
  opened() {},
  worked() {},
  durable() {},
  applied() {},
  served() {},
  stalled() {},
  stopped() {},
  failed() {},
};

/** Made before the measurement. */
function groupsOf(size: number): LogEntry[][] {
  return Array.from({ length: putsPerRound / size }, (_, group) =>
    Array.from({ length: size }, (_each, at) => entryOf(2 + group * size + at)),
  );
}

/** Nanoseconds of this process's processor time per put. */
async function costOf(groups: readonly LogEntry[][], recorder: NodeRecorder): Promise<number> {
  const leader = new Leader(recorder);
  const begin = process.cpuUsage();
  let sinceBreath = performance.now();
  for (const group of groups) {
    leader.puts(group);
    // Timers and finished writes have their turn as often as in a real node.
    if (performance.now() - sinceBreath > 5) {
      await new Promise((resolve) => setImmediate(resolve));
      sinceBreath = performance.now();
    }
  }
  const { user, system } = process.cpuUsage(begin);
  return ((user + system) * 1000) / putsPerRound;
}

async function measure(): Promise<void> {
  console.log("Processor time per put, ns, median\n");
  console.log(markdownHead(["group", "nothing recorded", "the recorder alone", "with its files"]));
  for (const size of [1, 16, 64, 256]) {
    const groups = groupsOf(size);
    const ways = [
      () => costOf(groups, nothing),
      () => costOf(groups, new Recorder({ clock: realClock, release: "bench", onRecord: () => {} })),
      () => costWithFiles(groups),
    ];
    const costs = await inTurn(ways, flags.rounds, (way) => way());
    console.log(markdownRow([size, ...[...costs.values()].map((all) => Math.round(median(all)))]));
  }
}

async function costWithFiles(groups: readonly LogEntry[][]): Promise<number> {
  using directory = temporary();
  const settings = { directory: directory.path, clock: realClock, release: "bench" };
  const files = createFlightRecorder({ ...settings, onNotice: console.error });
  const cost = await costOf(groups, files);
  await files.close();
  return cost;
}

function temporary(): DisposableTempDir {
  return mkdtempDisposableSync(join(tmpdir(), "raft-lite-bench-"));
}

/** A recorded node in virtual time. */
class VirtualNode {
  now = 0;
  readonly recorder = new Recorder({
    clock: { now: () => this.now, wallTime: () => 1_700_000_000_000 + Math.floor(this.now) },
    release: "bench",
    onRecord: () => {},
  });
  readonly lines = new LineWriter({ segment: 0, seq: 0, crc: null });
  readonly #leader: Leader;
  #index = 1;

  constructor(id: string) {
    this.#leader = new Leader(this.recorder, id);
  }

  puts(count: number): void {
    this.#leader.puts(Array.from({ length: count }, () => entryOf(++this.#index)));
  }
}

/** Bytes of the files of one hour. */
function hourly(putsPerSecond: number): number {
  const node = new VirtualNode("A");
  node.lines.write(node.recorder.take());
  let written = 0;
  const minutes = 2;
  for (; node.now < minutes * 60_000; node.now += 100) {
    for (let each = 0; each < putsPerSecond / 10; each++) node.puts(1);
    written += node.lines.write(node.recorder.take()).length;
  }
  return (written / minutes) * 60;
}

/**
 * Five recordings of `megabytes` each, of a cluster with some 200 puts a second: at this rate a file has the most records and the most
 * different hashes. As in a real cluster, each node has other groups.
 */
function writeRecordings(directory: string, megabytes: number): void {
  for (const [position, { id }] of voters.entries()) {
    const node = new VirtualNode(id);
    const { lines, recorder } = node;
    mkdirSync(join(directory, id), { recursive: true });
    let text = "";
    for (let total = 0; total < megabytes * 1e6; node.now += 100) {
      node.puts(19 + position);
      const more = lines.write(recorder.take());
      text += more;
      total += more.length;
      if (text.length < 4e6 && total < megabytes * 1e6) continue;
      writeFileSync(join(directory, id, segmentFileName(id, `store${id}`, lines.segment)), text);
      text = "";
      recorder.rotate();
    }
  }
}

/** In a process of its own, so that its memory is measured alone. */
async function measureVerify(): Promise<void> {
  using directory = temporary();
  writeRecordings(directory.path, 64);
  const args = [import.meta.filename, "--judge", directory.path];
  const { status } = spawnSync(process.execPath, args, { stdio: "inherit" });
  if (status !== 0) throw new Error(`--judge: exit code ${status}`);
}

async function judge(directory: string): Promise<void> {
  const begin = performance.now();
  const files = await findRecordings([directory]);
  const { accepted, findings, recordings, clusters } = await verifyRecordings(files);
  const seconds = ((performance.now() - begin) / 1000).toFixed(1);
  const { maxRSS, userCPUTime } = process.resourceUsage();
  const records = recordings.reduce((sum, recording) => sum + recording.records, 0);
  console.log(
    `verify: 5 recordings of 64 MB, ${records} records, ${clusters[0]?.commit} entries: ` +
      `${accepted ? "accepted" : findings[0]?.message} after ${seconds} s ` +
      `(${(userCPUTime / 1e6).toFixed(1)} s of processor time), ${Math.round(maxRSS / 1024)} MiB at most`,
  );
}

if (flags.judge === "") {
  await measure();
  for (const rate of [0, 100, 1000, 10_000]) {
    console.log(`${rate ? "" : "\n"}an hour of ${rate} puts a second: ${(hourly(rate) / 1e6).toFixed(1)} MB`);
  }
  if (flags.verify) await measureVerify();
} else {
  await judge(flags.judge);
}
