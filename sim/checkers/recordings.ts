import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { NodeId } from "../../shared/raft/types.ts";
import type { RecordingFile } from "../../shared/recording/read-recording.ts";
import type { Position } from "../../shared/recording/record-line.ts";
import { LineWriter, placeOf } from "../../shared/recording/record-line.ts";
import { Recorder } from "../../shared/recording/recorder.ts";
import { relayRecorder } from "../../shared/recording/relay-recorder.ts";
import { segmentFileName, shortStore } from "../../shared/recording/segment-name.ts";
import type { NodeRecorder } from "../../shared/replica/observe/recorder.ts";
import type { Clock } from "../../shared/replica/ports.ts";
import { Random } from "../random.ts";

/** The size of a recording's segment. It is small, so that even a short run fills several segments. */
const segmentCharacters = 20_000;
/** Virtual milliseconds for which progress records are batched, as on a real node. */
const batchMs = 100;
/** The probability that a write fails. The disk then accepts no records for a while. */
const failureProbability = 0.002;
const maxFailureMs = 3000;
/** The probability that an ending process leaves its last write incomplete. */
const cutProbability = 0.3;

const utf8 = new TextEncoder();

/**
 * The flight recordings of a simulation's nodes. As on real nodes, crashes lose records, files fill up, and writes sometimes
 * fail. Recordings use a separate random stream, so turning them on does not change the simulation.
 */
export class Recordings {
  readonly #random: Random;
  readonly #disks = new Map<NodeId, RecordingDisk>();

  constructor(seed: number) {
    this.#random = new Random(seed, "recordings");
  }

  /** Creates the recorder for one incarnation of a node. */
  recorder(id: NodeId, clock: Clock): NodeRecorder {
    return this.#disks.getOrInsertComputed(id, () => new RecordingDisk(this.#random.fork(id))).start(clock);
  }

  ended(id: NodeId): void {
    this.#disks.get(id)?.end();
  }

  files(): RecordingFile[] {
    return [...this.#disks.values()].flatMap((disk) => disk.files());
  }

  /** Writes the files for `raft-lite verify`: a directory for each node under `directory`. */
  async write(directory: string): Promise<void> {
    for (const [id, disk] of this.#disks) {
      mkdirSync(join(directory, id), { recursive: true });
      for (const file of disk.files()) {
        for await (const bytes of file.read()) writeFileSync(join(directory, file.path), bytes);
      }
    }
  }
}

class RecordingDisk {
  readonly #random: Random;
  readonly #segments: string[] = [];
  #recorder: Recorder | null = null;
  /** Ends the current incarnation's recording. */
  end: () => void = () => {};

  constructor(random: Random) {
    this.#random = random;
  }

  /** Records one incarnation of a node, until `end`. */
  start(clock: Clock): NodeRecorder {
    const random = this.#random;
    let lines: LineWriter | null = null;
    let isAlive = true;
    let batchedSince: number | null = null;
    let failsUntil = 0;
    let lastWrite = 0;
    const recorder = new Recorder({
      clock,
      release: "simulated",
      onRecord: (urgent) => {
        const now = clock.now();
        batchedSince ??= now;
        if ((urgent || now - batchedSince >= batchMs) && now >= failsUntil) write(now);
      },
    });
    const write = (now: number): void => {
      if (recorder.isPaused) {
        recorder.resume();
        lines = null;
      }
      batchedSince = null;
      lines ??= new LineWriter(this.#position());
      const records = recorder.take();
      if (records[0] === undefined) return;
      if (random.chance(failureProbability)) {
        recorder.pause(records.length);
        failsUntil = now + random.between(1, maxFailureMs);
        return;
      }
      // `files` takes the node's identity from `#recorder`, so keep only a recorder that has written something. If a process
      // exits before its node has opened its storage, its recorder has no identity.
      this.#recorder = recorder;
      const text = lines.write(records);
      lastWrite = text.length;
      const isFirst = "format" in records[0];
      const segment = isFirst ? text : this.#segments.pop() + text;
      this.#segments.push(segment);
      if (segment.length >= segmentCharacters) recorder.rotate();
      if (recorder.hasNextFile) write(now);
    };
    this.end = () => {
      isAlive = false;
      this.end = () => {};
      if (!random.chance(cutProbability)) return;
      const lost = random.int(0, lastWrite);
      const segment = this.#segments.pop();
      if (segment !== undefined) this.#segments.push(segment.slice(0, segment.length - lost));
    };
    // Drop all records after the process has ended. A simulated crash cannot stop the node's pending promises, so its code
    // may still call the recorder.
    return relayRecorder(recorder, (call) => isAlive && call());
  }

  /** Returns the position after the last complete line. */
  #position(): Position {
    const segment = this.#segments.length;
    for (const text of this.#segments.toReversed()) {
      const line = text.split("\n").slice(0, -1).at(-1);
      const place = line === undefined ? null : placeOf(utf8.encode(line));
      if (place !== null) return { segment, seq: place.seq + 1, crc: place.crc };
    }
    return { segment, seq: 0, crc: null };
  }

  files(): RecordingFile[] {
    const { id: node, storeId } = this.#recorder?.identity ?? { id: "", storeId: "" };
    return this.#segments.map((text, at) => ({
      node,
      store: shortStore(storeId),
      segment: at + 1,
      path: join(node, segmentFileName(node, storeId, at + 1)),
      async *read() {
        yield utf8.encode(text);
      },
    }));
  }
}
