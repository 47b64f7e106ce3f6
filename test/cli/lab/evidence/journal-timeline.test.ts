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

test("one candidacy is one box, even if a poll confirms it and a partition begins", () => {
  const phase = { id: "A", state: "Candidate", term: 2, isCutOff: false } as const;
  const timeline = [0, 100, 500].map((atMs) => ({ ...phase, atMs, isCutOff: atMs === 500 }));
  const svg = timelinePicture(timeline, 0, 1000);
  expect(svg.match(/<title>Candidate/g)).toHaveLength(1);
  expect(svg).toMatch(/<rect x="452" [^>]*width="427" height="4"/);
});

test.for(["Paused", "No answer"] as const)("the state %s is not drawn as a candidate", (state) => {
  const svg = timelinePicture([{ id: "A", atMs: 0, state, term: 2, isCutOff: false }], 0, 1000);
  expect(svg).toContain(`>${state}</text>`);
  expect(svg).not.toContain("stroke-dasharray");
});
