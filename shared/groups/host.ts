/** The platform functions that the group code needs. The simulator implements them with virtual time. */
export interface GroupHost {
  /** Returns milliseconds since the epoch. This clock may be wrong, and may jump forward or back. */
  wallTime(): number;
  /** Resolves as `work` does, or with undefined after `limitMs`. */
  withTimeout<Result>(limitMs: number, work: Promise<Result>): Promise<Result | undefined>;
  randomId(): string;
}
