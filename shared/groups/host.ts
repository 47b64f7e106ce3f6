/** What the code of groups needs of its platform. The simulator gives it virtual time. */
export interface GroupHost {
  /** Milliseconds since the epoch. This clock may be wrong, and may step. */
  wallTime(): number;
  /** Resolves as `work` does, or with undefined after `limitMs`. */
  withTimeout<Result>(limitMs: number, work: Promise<Result>): Promise<Result | undefined>;
  randomId(): string;
}
