import type { CoreRequests, RaftReader } from "../replica/core.ts";
import type { EventHandlers, Service } from "../replica/services.ts";
import { EVERY_TURN, NEVER } from "../replica/services.ts";
import type { Turns } from "../replica/turns.ts";
import type { Dialing } from "./discovery/dialing.ts";
import type { PeerDirectory } from "./discovery/peer-directory.ts";
import type { Reconciler } from "./reconciler.ts";

interface UpkeepParts {
  readonly core: CoreRequests;
  readonly dialing: Pick<Dialing, "dial" | "isSettled">;
  readonly directory: PeerDirectory;
  readonly raft: RaftReader;
  readonly reconciler: Pick<Reconciler, "reconcile" | "isSettled">;
  readonly turns: Turns;
}

const MAX_PAUSE_MS = 1000;

/**
 * Runs `Reconciler` and `Dialing` in every turn, but pauses while the node is settled: it is awake, has a leader, and neither
 * of the two has anything pending. New work ends the pause through `resume`.
 *
 * Progress does not depend on that call. A pause ends with the first turn after `MAX_PAUSE_MS`, and when the node quiesces.
 * Both also run at each of the core's deadlines, so a leader has looked for work whenever it asks its followers to quiesce.
 */
export class Upkeep implements Service {
  pollAt: number = EVERY_TURN;
  /** The time of the next discovery request. */
  dueAt: number = NEVER;
  readonly on: EventHandlers = {
    deadline: (now) => this.poll(now),
    leader: () => this.resume(),
    configuration: () => this.#pollAgain(),
    configurationCommitted: () => this.#pollAgain(),
    quiesced: () => {
      this.dueAt = NEVER;
      this.resume();
    },
    LevelRequest: (request, now) => {
      this.#parts.directory.versions.request(request, now);
      this.#parts.core.hurryRaise(now);
      this.resume();
    },
  };
  readonly #parts: UpkeepParts;

  constructor(parts: UpkeepParts) {
    this.#parts = parts;
    parts.directory.onChange = () => this.resume();
  }

  poll(now: number): void {
    const { dialing, raft, reconciler } = this.#parts;
    reconciler.reconcile(now);
    this.dueAt = dialing.dial(now);
    const isSettled = !raft.quiet && raft.leader !== null && dialing.isSettled && reconciler.isSettled(now);
    this.pollAt = isSettled ? Math.min(now + MAX_PAUSE_MS, this.dueAt) : EVERY_TURN;
  }

  /** Ends the pause. It schedules no turn. */
  resume(): void {
    this.pollAt = EVERY_TURN;
  }

  /** The directory learns of a configuration after the turn's `poll`, and may then have addresses to contact at once. */
  #pollAgain(): void {
    this.resume();
    if (!this.#parts.raft.quiet) this.#parts.turns.schedule();
  }
}
