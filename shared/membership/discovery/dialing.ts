import type { RpcClient } from "../../peers/rpc-client.ts";
import type { RaftReader } from "../../replica/core.ts";
import type { Lifecycle } from "../../replica/hibernation.ts";
import type { Clock } from "../../replica/ports.ts";
import { NEVER } from "../../replica/services.ts";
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

/** While no node answers at an address, the pause between attempts doubles from the first value up to the second. */
const FIRST_PAUSE_MS = 100;
const MAX_PAUSE_MS = 1000;
/** The delay of `askSoon`. */
const SOON_MS = 10;
/** The retry delay while the node at the address has not yet checked its own peer list. */
const SIZE_PENDING_PAUSE_MS = 20;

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

  /** Contacts the addresses that are due. Returns the time of the next attempt, or `NEVER` if none is planned. */
  dial(now: number): number {
    const { directory, lifecycle, raft, rpc } = this.#parts;
    // Among the voters of a hibernating cluster, only the leader dials (`Lifecycle.dialsMembers`).
    const leavesItToLeader = !lifecycle.dialsMembers && raft.role !== "Leader" && directory.own.isBoundVoter;
    let nextAt = NEVER;
    if (raft.quiet || leavesItToLeader || rpc.isClosed) return nextAt;
    for (const address of directory.discovery.addressesToAsk()) {
      const dial = this.#dials.getOrInsert(address, {
        nextAt: now,
        pauseMs: FIRST_PAUSE_MS,
        isInFlight: false,
      });
      if (!dial.isInFlight && dial.nextAt <= now) this.#ask(address, dial);
      if (!dial.isInFlight) nextAt = Math.min(nextAt, dial.nextAt);
    }
    return nextAt;
  }

  #ask(address: string, dial: Dial): void {
    const { directory, rpc } = this.#parts;
    const { discovery } = directory;
    dial.isInFlight = true;
    dial.nextAt = NEVER;
    const { discoveries } = discovery;
    const endProbe = directory.known.moved.beginProbe(address);
    const end = (answered: boolean) => {
      endProbe();
      this.#planNext(address, dial, answered);
    };
    rpc.exchange(address, rpc.rpcTimeoutMs).then(
      () => end(true),
      () => {
        discovery.recordNoAnswer(address, discoveries);
        end(false);
      },
    );
  }

  /** Plans the next attempt at an address after an RPC has ended. */
  #planNext(address: string, dial: Dial, answered: boolean): void {
    const { clock, directory, turns } = this.#parts;
    const { discovery } = directory;
    dial.isInFlight = false;
    if (!answered) dial.pauseMs = Math.min(2 * dial.pauseMs, MAX_PAUSE_MS);
    else dial.pauseMs = discovery.isSizePendingAt(address) ? SIZE_PENDING_PAUSE_MS : MAX_PAUSE_MS;
    // If one of the two nodes has no voter slot in the other's cluster, retry the address only after the peer has sent an
    // RPC.
    const nextAt = discovery.hasNoSlotAt(address) ? NEVER : clock.now() + dial.pauseMs;
    // After a failure, keep an earlier time that `askSoon` set meanwhile: the peer may have started after the RPC began.
    dial.nextAt = answered ? nextAt : Math.min(dial.nextAt, nextAt);
    if (discovery.isDiscovering) this.askSoon();
    else turns.schedule();
  }

  /** Retries all addresses soon. Called when a node has started, perhaps at an address that did not respond a moment ago. */
  askSoon(): void {
    const soon = this.#parts.clock.now() + SOON_MS;
    for (const dial of this.#dials.values()) dial.nextAt = Math.min(dial.nextAt, soon);
    this.#parts.resumeUpkeep();
    this.#parts.turns.schedule();
  }
}
