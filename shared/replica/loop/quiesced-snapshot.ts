import type { LogIndex } from "../../raft/types.ts";
import type { RaftReader } from "../core.ts";
import type { EventHandlers, Service } from "../services.ts";
import { ANY_INDEX, NEVER } from "../services.ts";
import type { Applier } from "../state-machine/applier.ts";
import type { Turns } from "../turns.ts";

interface QuiescedSnapshotParts {
  readonly applier: Applier;
  readonly raft: RaftReader;
  readonly turns: Turns;
}

/**
 * How long a node stays quiesced before it takes the snapshot. A group quiesces even between commands that are a fraction of a
 * second apart, but is evicted only after ten idle seconds. The platform bills this wait, so it is short.
 */
const WAIT_MS = 2000;

/**
 * Snapshots a volatile state machine before its node may be evicted, because each wakeup reads every entry since the last
 * snapshot (`snapshotAfterEntries`). A busy node has no wakeups, so it takes no such snapshots.
 */
export class QuiescedSnapshot implements Service {
  /** When the snapshot is due; `NEVER` if none is planned. */
  dueAt: number = NEVER;
  awaitedIndex: LogIndex | null = null;
  readonly on: EventHandlers = {
    quiesced: () => {
      this.awaitedIndex = ANY_INDEX;
    },
  };
  readonly #parts: QuiescedSnapshotParts;

  constructor(parts: QuiescedSnapshotParts) {
    this.#parts = parts;
  }

  applied(now: number): void {
    const { raft, applier } = this.#parts;
    if (!raft.quiet) this.awaitedIndex = null;
    const isNeeded = raft.quiet && applier.hasLongReplay;
    this.dueAt = isNeeded ? Math.min(this.dueAt, now + WAIT_MS) : NEVER;
    if (now < this.dueAt) return;
    this.dueAt = NEVER;
    applier.storeStateSoon();
    this.#parts.turns.schedule();
  }
}
