/**
 * An object's cost is counted in units of *work*, because the clock does not advance during execution in workerd, and a
 * small entry may rebuild a long list. One unit is the cost of copying one list item, or this many characters.
 */
export const BYTES_PER_WORK = 8;

/** The work budget per turn for each of: local commands, forwarded commands, applying, and reads. */
export const WORK_PER_TURN = 3_000_000;

/** What an object's calls cost. */
export interface ObjectCosts {
  /** The total work of all commands that this node has run. */
  readonly runWork: number;
  /** The work needed to replay all changes that this node has applied. */
  readonly replayWork: number;
  /** How many reads one turn may serve; at least 1. */
  readonly readsPerTurn: number;
  /** Whether unapplied changes hold so much undo data that no further command may run. */
  readonly isBacklogged: boolean;
  /** Returns the new warnings about costs. Each warning is returned only once. */
  takeWarnings(): string[];
}
