/**
 * An object's cost is counted in work, because time stands still in workerd, and a small entry may rebuild a long list.
 * One unit is the copying of one item of a list, or of this many characters.
 */
export const BYTES_PER_WORK = 8;

/** What one turn may spend on each of these: its own commands, forwarded ones, applying, and reads. */
export const WORK_PER_TURN = 3_000_000;

/** What an object's calls cost. */
export interface ObjectCosts {
  /** Of all commands that this node has run. */
  readonly runWork: number;
  /** Of replaying all changes that this node has applied. */
  readonly replayWork: number;
  /** At least 1. */
  readonly readsPerTurn: number;
  /** The unapplied changes keep so much for their undo that no further command is to run. */
  readonly isBacklogged: boolean;
  /** Returns each warning about a cost once. */
  takeWarnings(): string[];
}
