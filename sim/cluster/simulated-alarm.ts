import type { RaftNode } from "../../shared/node/node.ts";
import type { AlarmReason } from "../../shared/node/node-options.ts";
import type { Clock } from "../../shared/node/ports.ts";
import type { Scheduler } from "./scheduler.ts";

/** The pauses of worker/defaults.ts, scaled to the length of a run. Milliseconds. */
const backstopMs = 3000;
const firstCatchUpMs = 2000;
const longestCatchUpMs = 15_000;

export interface AlarmOwner {
  ring(): void;
  /** The object will never run again. */
  isGone(): boolean;
}

/** An object's one alarm. It outlives the object's instances. */
export interface HostAlarm {
  /** The longest pause before a member that is behind is called again. */
  readonly maxCatchUpMs: number;
  /** Whether a new instance is to start awake. */
  readonly isPending: boolean;
  beginInstance(hasTables: boolean): void;
  follow(reason: AlarmReason, node: RaftNode): void;
  /** See `NodeOptions.onAlarmTime`. */
  followProgram(time: number | null): void;
  /** The alarm has reached the newest instance. `isAlive`: it still is the newest. */
  handle(node: RaftNode, isAlive: () => boolean): void;
}

/** For programs without an alarm: as worker/object-alarm.ts sets it, with short pauses. */
export class SimulatedAlarm implements HostAlarm {
  readonly maxCatchUpMs = longestCatchUpMs;
  readonly #clock: Pick<Clock, "wallTime">;
  readonly #scheduler: Scheduler;
  readonly #owner: AlarmOwner;
  #at: number | null = null;
  #reason: AlarmReason = "none";

  constructor(scheduler: Scheduler, clock: Pick<Clock, "wallTime">, owner: AlarmOwner) {
    this.#clock = clock;
    this.#scheduler = scheduler;
    this.#owner = owner;
  }

  get isPending(): boolean {
    return this.#at !== null;
  }

  beginInstance(): void {
    this.#reason = "none";
  }

  followProgram(): void {}

  handle(node: RaftNode): void {
    node.wake();
    if (this.#reason !== "awake" && this.#reason !== "timers") this.#at = null;
  }

  follow(reason: AlarmReason, node: RaftNode): void {
    const ageMs = this.#clock.wallTime() - node.lastEntryTime;
    this.#reason = reason;
    if (reason === "none") this.#at = null;
    else if (reason !== "member-behind") this.#ringWithin();
    else this.#ringWithin(Math.min(firstCatchUpMs + Math.max(0, ageMs), longestCatchUpMs));
  }

  /** An alarm that is set for an earlier time stays. */
  #ringWithin(delayMs = backstopMs): void {
    const at = this.#scheduler.now + delayMs;
    if (this.#at !== null && this.#at <= at) return;
    this.#at = at;
    this.#scheduler.at(at, () => {
      if (this.#at !== at) return;
      this.#at = null;
      if (this.#owner.isGone()) return;
      // The platform repeats an alarm until its handler has run.
      this.#ringWithin();
      this.#owner.ring();
    });
  }
}
