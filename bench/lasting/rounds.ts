/** One round of compaction at one node, as ../compaction-meter.ts prints it. */
export interface Round {
  /** Milliseconds since 1970. */
  readonly from: number;
  readonly to: number;
  /** The time of its steps. */
  readonly spentMs: number;
}

export const BEGIN_LINE = "a round of compaction begins";
const MARK = "round of compaction: ";

export function roundLine(round: Round): string {
  return MARK + JSON.stringify(round);
}

export function isRoundUnderWay(lines: readonly string[]): boolean {
  return lines.filter((line) => line === BEGIN_LINE).length > roundsIn(lines).length;
}

/** The ended rounds that began at `since` or later. */
export function roundsIn(lines: readonly string[], since = 0): Round[] {
  return lines
    .filter((line) => line.startsWith(MARK))
    .map((line) => JSON.parse(line.slice(MARK.length)) as Round)
    .filter(({ from }) => from >= since);
}
