/**
 * The CPU cost of handlers that run at the leader is estimated in units of *work*. One unit is the cost of copying one list item, or
 * this many characters. Elapsed time cannot serve as the measure, because workerd's clock stands still while code runs.
 * Entry size cannot either, because a small entry may rebuild a long list.
 */
export const BYTES_PER_WORK = 8;

/** The work budget for one loop turn. Local commands, forwarded commands, applying and reads each get this budget separately. */
export const WORK_PER_TURN = 3_000_000;

/** The processing cost of such handlers and of reads, in units of work. */
export interface HandlerCosts {
  /** The total work of all commands that this node has run. */
  readonly runWork: number;
  /** The work needed to replay all changes that this node has applied. */
  readonly replayWork: number;
  /** How many reads one loop turn may serve; at least 1. */
  readonly readsPerTurn: number;
  /** Whether unapplied changes hold so much undo data that no further command may run. */
  readonly isBacklogged: boolean;
  /** Returns the new warnings about costs. Each warning is returned only once. */
  takeWarnings(): string[];
}
