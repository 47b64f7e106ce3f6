import type { Uses } from "../../replica/node-context.ts";
import type { Discovery } from "./discovery.ts";

/**
 * Schedules the RPCs that find out which node is at which address. An address is not asked again once a matching node has
 * answered there.
 */

type DialingContext = Uses<"clock" | "schedule">;

/** The limits of the exponential backoff while no node answers at an address. */
const minPauseMs = 10;
const firstPauseMs = 100;
/** The retry delay while the node at the address has not yet checked its own peer list. */
const sizePendingPauseMs = 20;
const maxPauseMs = 1000;

interface Dial {
  nextAt: number;
  pauseMs: number;
  isInFlight: boolean;
}

export class Dialing {
  readonly #context: DialingContext;
  readonly #discovery: Discovery;
  readonly #askAt: (address: string) => Promise<unknown>;
  readonly #dials = new Map<string, Dial>();

  /** `ask` sends an RPC to identify the node at `address`, and records the response. It rejects if there is no response. */
  constructor(context: DialingContext, discovery: Discovery, ask: (address: string) => Promise<unknown>) {
    this.#context = context;
    this.#discovery = discovery;
    this.#askAt = ask;
  }

  /** Contacts the addresses that are due. Returns the time of the next attempt, or Infinity if none is planned. */
  dial(now: number): number {
    let nextAt = Number.POSITIVE_INFINITY;
    for (const address of this.#discovery.addressesToAsk()) {
      let dial = this.#dials.get(address);
      if (!dial) {
        dial = { nextAt: now, pauseMs: firstPauseMs, isInFlight: false };
        this.#dials.set(address, dial);
      }
      if (!dial.isInFlight && dial.nextAt <= now) this.#ask(address, dial);
      if (!dial.isInFlight) nextAt = Math.min(nextAt, dial.nextAt);
    }
    return nextAt;
  }

  #ask(address: string, dial: Dial): void {
    dial.isInFlight = true;
    dial.nextAt = Number.POSITIVE_INFINITY;
    const discovery = this.#discovery;
    const { discoveries } = discovery;
    const endProbe = discovery.beginProbe(address);
    const end = (answered: boolean) => {
      endProbe();
      dial.isInFlight = false;
      if (!answered) dial.pauseMs = Math.min(2 * dial.pauseMs, maxPauseMs);
      else dial.pauseMs = discovery.isSizePendingAt(address) ? sizePendingPauseMs : maxPauseMs;
      // If one of the two nodes has no voter slot in the other's cluster, retry the address only after the peer has sent an
      // RPC.
      const nextAt = discovery.hasNoSlotAt(address)
        ? Number.POSITIVE_INFINITY
        : this.#context.clock.now() + dial.pauseMs;
      // After a failure, keep an earlier time that `askSoon` set meanwhile: the peer may have started after the RPC began.
      dial.nextAt = answered ? nextAt : Math.min(dial.nextAt, nextAt);
      if (discovery.isDiscovering) this.askSoon();
      else this.#context.schedule();
    };
    this.#askAt(address).then(
      () => end(true),
      () => {
        discovery.recordNoAnswer(address, discoveries);
        end(false);
      },
    );
  }

  /** Retries all addresses soon. Called when a node has started, perhaps at an address that did not respond a moment ago. */
  askSoon(): void {
    const soon = this.#context.clock.now() + minPauseMs;
    for (const dial of this.#dials.values()) dial.nextAt = Math.min(dial.nextAt, soon);
    this.#context.schedule();
  }
}
