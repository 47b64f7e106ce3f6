import { Recorder } from "../../../shared/recording/recorder.ts";
import type { Opening } from "../../../shared/replica/observe/recorder.ts";
import type { LogEntry } from "../../../shared/storage/entry.ts";
import type { Turn } from "./turns.ts";
import { openingOf, workOf } from "./turns.ts";

/** A recorder, with helpers that feed it events and read the records that it makes. */
export class Desk {
  now = 0;
  /** One element for each notification from the recorder: true if it was urgent. */
  readonly calls: boolean[] = [];
  readonly recorder = new Recorder({
    clock: { now: () => this.now, wallTime: () => 1_700_000_000_000 + Math.floor(this.now) },
    release: "1.2.3",
    onRecord: (urgent) => this.calls.push(urgent),
  });
  #number = 0;

  open(log: readonly LogEntry[] = [], rest: Partial<Opening> = {}): this {
    this.recorder.opened(openingOf(log, rest));
    this.recorder.take();
    return this;
  }

  /** Reports one loop turn to the recorder, and returns the sequence number of that turn's disk write. */
  work(turn: Turn): number {
    const { entries = [], hardState } = turn;
    if (entries.length > 0 || hardState !== undefined) this.#number++;
    this.recorder.worked(workOf(this.#number, turn), entries);
    return this.#number;
  }

  /** Returns the records since the last call, without their timestamps. */
  take(): object[] {
    return this.recorder.take().map(({ wall: _wall, at: _at, ...record }) => record);
  }
}
