import type { RaftNode } from "../../shared/node/node.ts";
import type { AlarmReason } from "../../shared/replica/options.ts";
import { DurableObjectAlarm } from "../../worker/durable-object/alarm.ts";
import type { Random } from "../random.ts";
import type { MachineClock } from "./machine-clock.ts";
import type { MachineGlobals } from "./machine-globals.ts";
import { machineGlobals } from "./machine-globals.ts";
import type { Scheduler } from "./scheduler.ts";

/** The interval at which the simulated platform retries a Durable Object's alarm until the handler has run. */
const RETRY_MS = 2000;

interface AlarmOwner {
  fire(): void;
  /** Whether the Durable Object will never run again. */
  isGone(): boolean;
}

/**
 * Simulates a Durable Object's alarm with the real `DurableObjectAlarm`, called as in worker/durable-object/node.ts. The
 * stored time refers to the Durable Object's wall clock, and outlives its instances.
 */
export class PlatformAlarm {
  readonly #scheduler: Scheduler;
  readonly #clock: MachineClock;
  readonly #globals: MachineGlobals;
  readonly #owner: AlarmOwner;
  #stored: number | null = null;
  /** The sum of the clock's jumps since the alarm was last written, or the node last gave a reason for it. */
  #steppedMs = 0;
  #reason: AlarmReason = "none";
  /** Incremented for each new timer, so that stale timers have no effect. */
  #setting = 0;
  #instance!: DurableObjectAlarm;
  /** The instance whose alarm handler is running. The platform does not start a second handler meanwhile. */
  #handling: { readonly instance: DurableObjectAlarm; readonly isAlive: () => boolean } | null = null;

  constructor(scheduler: Scheduler, clock: MachineClock, random: Random, owner: AlarmOwner) {
    this.#scheduler = scheduler;
    this.#clock = clock;
    this.#globals = machineGlobals(clock, random);
    this.#owner = owner;
    clock.onStep = (byMs) => {
      this.#steppedMs += byMs;
      this.#schedule();
    };
  }

  /** How much a backward jump of the clock delays the alarm that was set for a leader's timers. */
  get timersDelayMs(): number {
    return this.#stored !== null && this.#reason === "timers" ? Math.max(0, -this.#steppedMs) : 0;
  }

  /** Whether an alarm is pending, so that a new instance must start awake instead of in the quiesced state. */
  get isPending(): boolean {
    return this.#instance.isPending;
  }

  beginInstance(mayBeProgram: boolean): void {
    const store = async (at: number | Date | null) => {
      this.#stored = at === null ? null : Number(at);
      this.#steppedMs = 0;
      this.#schedule();
    };
    const storage = { setAlarm: store, deleteAlarm: () => store(null) };
    this.#instance = new DurableObjectAlarm(storage, this.#stored, () => {}, mayBeProgram);
  }

  follow(reason: AlarmReason, node: RaftNode): void {
    this.#reason = reason;
    this.#steppedMs = 0;
    this.#globals(() => this.#instance.follow(reason, node.lastEntryTime));
  }

  followProgram(time: number | null, node: RaftNode): void {
    this.#globals(() => this.#instance.setProgramTime(time, node.lastEntryTime));
  }

  #schedule(minMs = 0): void {
    const setting = ++this.#setting;
    if (this.#stored === null) return;
    const delayMs = this.#clock.trueMs(this.#stored + 1 - this.#clock.wallTime());
    this.#scheduler.after(Math.max(minMs, delayMs), () => {
      if (setting !== this.#setting || this.#owner.isGone()) return;
      this.#schedule(RETRY_MS);
      this.#owner.fire();
    });
  }

  /** Runs the alarm handler in the newest instance. `isAlive` returns whether that instance is still the newest. */
  handle(node: RaftNode, isAlive: () => boolean): void {
    const instance = this.#instance;
    if (this.#handling?.isAlive() || this.#stored === null || this.#stored > this.#clock.wallTime()) return;
    this.#stored = null;
    const since = instance.knowsProgramTime ? node.lastEntryTime : this.#clock.wallTime();
    if (!this.#globals(() => instance.fire(since))) return;
    node.wake();
    if (node.isOutside) instance.clear();
    this.#handling = { instance, isAlive };
    void node.ringAlarm().then(() => {
      if (this.#handling?.instance !== instance) return;
      this.#handling = null;
      this.#schedule();
    });
  }
}
