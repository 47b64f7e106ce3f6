import type { RpcClient } from "../../peers/rpc-client.ts";
import type { RaftReader } from "../../replica/core.ts";
import type { Lifecycle } from "../../replica/hibernation.ts";
import type { Clock } from "../../replica/ports.ts";
import type { Turns } from "../../replica/turns.ts";
import type { PeerDirectory } from "./peer-directory.ts";

interface DialingParts {
  readonly clock: Clock;
  readonly directory: PeerDirectory;
  readonly lifecycle: Lifecycle;
  readonly raft: RaftReader;
  /** See `Upkeep.resume`. */
  readonly resumeUpkeep: () => void;
  readonly rpc: RpcClient;
  readonly turns: Turns;
}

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

/**
 * Schedules the RPCs that find out which node is at which address. An address is not asked again once a matching node has
 * answered there.
 */
export class Dialing {
  readonly #parts: DialingParts;
  readonly #dials = new Map<string, Dial>();

  constructor(parts: DialingParts) {
    this.#parts = parts;
  }

  /** Whether `dial` has nothing to do before the time that it has returned, unless the directory changes. */
  get isSettled(): boolean {
    return (
      this.#parts.directory.discovery.isSettled && !this.#dials.values().some(({ isInFlight }) => isInFlight)
    );
  }

  /** Contacts the addresses that are due. Returns the time of the next attempt, or Infinity if none is planned. */
  dial(now: number): number {
    const { directory, lifecycle, raft, rpc } = this.#parts;
    const leavesItToLeader = !lifecycle.dialsMembers && raft.role !== "Leader" && directory.own.isBoundVoter;
    let nextAt = Number.POSITIVE_INFINITY;
    if (raft.quiet || leavesItToLeader || rpc.isClosed) return nextAt;
    for (const address of directory.discovery.addressesToAsk()) {
      const dial = this.#dials.getOrInsert(address, {
        nextAt: now,
        pauseMs: firstPauseMs,
        isInFlight: false,
      });
      if (!dial.isInFlight && dial.nextAt <= now) this.#ask(address, dial);
      if (!dial.isInFlight) nextAt = Math.min(nextAt, dial.nextAt);
    }
    return nextAt;
  }

  #ask(address: string, dial: Dial): void {
    const { clock, directory, rpc, turns } = this.#parts;
    const { discovery } = directory;
    dial.isInFlight = true;
    dial.nextAt = Number.POSITIVE_INFINITY;
    const { discoveries } = discovery;
    const endProbe = directory.known.moved.beginProbe(address);
    const end = (answered: boolean) => {
      endProbe();
      dial.isInFlight = false;
      if (!answered) dial.pauseMs = Math.min(2 * dial.pauseMs, maxPauseMs);
      else dial.pauseMs = discovery.isSizePendingAt(address) ? sizePendingPauseMs : maxPauseMs;
      // If one of the two nodes has no voter slot in the other's cluster, retry the address only after the peer has sent an
      // RPC.
      const nextAt = discovery.hasNoSlotAt(address) ? Number.POSITIVE_INFINITY : clock.now() + dial.pauseMs;
      // After a failure, keep an earlier time that `askSoon` set meanwhile: the peer may have started after the RPC began.
      dial.nextAt = answered ? nextAt : Math.min(dial.nextAt, nextAt);
      if (discovery.isDiscovering) this.askSoon();
      else turns.schedule();
    };
    rpc.exchange(address, rpc.rpcTimeoutMs).then(
      () => end(true),
      () => {
        discovery.recordNoAnswer(address, discoveries);
        end(false);
      },
    );
  }

  /** Retries all addresses soon. Called when a node has started, perhaps at an address that did not respond a moment ago. */
  askSoon(): void {
    const soon = this.#parts.clock.now() + minPauseMs;
    for (const dial of this.#dials.values()) dial.nextAt = Math.min(dial.nextAt, soon);
    this.#parts.resumeUpkeep();
    this.#parts.turns.schedule();
  }
}
