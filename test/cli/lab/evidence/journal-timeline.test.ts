import { expect, onTestFinished, test, vi } from "vitest";
import { Journal } from "../../../../cli/lab/evidence/journal.ts";
import { timelinePicture } from "../../../../cli/lab/report/pictures.ts";

const LINE = "[Node A] Timeout → Candidate (term 2)";
const STEPS = {
  line: (journal: Journal) => journal.write("A", LINE),
  rpc: (journal: Journal) => journal.recordCandidacy("A", 2),
  candidate: (journal: Journal) => journal.change("A", { state: "Candidate", term: 2 }),
  leader: (journal: Journal) => journal.change("A", { state: "Leader", term: 2 }),
};

test.for<(keyof typeof STEPS)[]>([
  ["line", "leader"],
  ["rpc", "line", "leader"],
  ["leader", "line"],
  ["candidate", "rpc", "leader", "line"],
])("the chart shows one candidate before the leader, after %s and %s", (steps) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const journal = new Journal();
  journal.change("A", { state: "Follower", term: 1 });
  for (const step of steps) {
    vi.advanceTimersByTime(5);
    STEPS[step](journal);
  }
  expect(journal.timeline.map(({ state, term }) => `${state} ${term}`)).toEqual([
    "Follower 1",
    "Candidate 2",
    "Leader 2",
  ]);
  expect(timelinePicture(journal.timeline, 0, 60_000)).toContain("Candidate, term 2");
});
