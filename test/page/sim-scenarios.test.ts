import { expect, test } from "vitest";
import { Player } from "../../page/sim/player.ts";
import { SCENARIOS } from "../../page/sim/scenarios.ts";

/** What each chapter of a scenario says must be what the cores have done. */

/** By chapter: each node's role, term, the terms of its entries and its commit index. */
function chaptersOf(name: string) {
  const player = new Player(`scenario=${name}`, 1);
  const chapters = [];
  for (let plays = 0; plays < 20; plays++) {
    const { nodes, chronicle } = player.simulation;
    const states = nodes.map(
      ({ raft, hardState, entries, commitIndex }) =>
        `${raft?.role[0] ?? "-"}${hardState.term}:${entries.map(({ term }) => term).join("")}/${commitIndex}`,
    );
    const told = chronicle.happenings.map(({ sentence }) => sentence.join(" ")).join("\n");
    chapters.push({ states: states.join(" "), reply: chronicle.reply, lostWrite: chronicle.lostWrite, told });
    if (player.isAtLastChapter) return chapters;
    player.play(100_000);
  }
  throw new Error(`${name} does not end`);
}

test.each(SCENARIOS)(
  "$name says in two sentences what to look for, and names its section",
  ({ lookFor, section }) => {
    expect(lookFor.split(/(?<=\.) /)).toHaveLength(2);
    expect(section).toMatch(/sections? \d/);
  },
);

test("a split vote ends a term without a leader", () => {
  const [, split, end] = chaptersOf("split-vote");
  expect(split!.states).toBe("-1:1/1 C2:1/1 F2:1/1 F2:1/1 C2:1/1");
  for (const vote of ["C votes for B", "D votes for E"]) expect(split!.told).toContain(`${vote} in term 2`);
  expect(end!.told).toMatch(/^\w leads term 3/);
  expect(end!.told).not.toContain("leads term 2");
});

test("Figure 7 begins with the paper's logs, and ends with the leader's", () => {
  const [start, elected, end] = chaptersOf("figure-7");
  expect(start!.states.match(/(?<=:)\d+/g)).toEqual([
    "1114455666",
    "111445566",
    "1114",
    "11144556666",
    "111445566677",
    "1114444",
    "11122233333",
  ]);
  expect(
    elected!.told
      .match(/^\w(?= says no to A for term 8)/gm)
      ?.sort()
      .join(""),
  ).toBe("DDEE");
  expect(end!.states).toBe(`L${Array(7).fill("8:11144556668/11").join(" F")}`);
  expect(end!.lostWrite).toBeNull();
});

const FIGURE_8 = [
  "L2:2/1 F2:2/1 F2:2/1 F2:2/1 F2:2/1",
  "L2:22/1 F2:22/1 F2:2/1 F2:2/1 F2:2/1",
  "-2:22/1 F3:22/1 F3:2/1 F3:2/1 -3:23/1",
  "L4:224/1 F4:22/1 F4:2/1 F4:2/1 -3:23/1",
];

test.each([
  ["figure-8-without-rule", 2, /^OK/, "SET x=1"],
  ["figure-8", 1, /no OK/, null],
])("%s: the leader has commit index %i when three nodes have x=1", (name, commit, reply, lostWrite) => {
  const chapters = chaptersOf(name);
  expect(chapters.map(({ states }) => states)).toEqual([
    ...FIGURE_8,
    `L4:224/${commit} F4:22/1 F4:22/1 F4:2/1 -3:23/1`,
    `-4:224/${commit} F5:22/1 F5:22/1 F5:2/1 L5:235/1`,
    `-4:224/${commit} F5:235/3 F5:235/3 F5:235/3 L5:235/3`,
  ]);
  expect(chapters.at(-1)).toMatchObject({ reply: expect.stringMatching(reply), lostWrite });
});

test("in Figure 8 an entry of the leader's term commits x=1, and E cannot win", () => {
  const [committed, refused, end] = chaptersOf("figure-8-commit").slice(5);
  expect(committed).toMatchObject({
    states: "L4:224/3 F4:224/3 F4:224/3 F4:2/1 -3:23/1",
    reply: "OK: A committed SET x=1.",
  });
  for (const id of "BC")
    expect(refused!.told).toContain(
      `${id} says no to E for term 5: E's log ends in term 3, and its own in term 4`,
    );
  expect(end!.states).toBe("-4:224/3 L5:2245/4 F5:2245/4 F5:2245/4 F5:2245/4");
});

test("a partitioned leader commits nothing, and drops its write", () => {
  const [, alone, split, healed] = chaptersOf("partitioned-leader");
  expect(alone!.states).toBe("L1:111/2 F1:11/2 F1:11/2");
  expect(split!.states).toBe("F1:111/2 L2:1122/4 F2:1122/4");
  expect(healed!.told).toContain("A drops SET lost=1");
});

test("with pre-vote a node that was cut off causes no election", () => {
  const [, cut, end] = chaptersOf("pre-vote");
  expect(cut!.told.match(/C times out/g)).toHaveLength(2);
  expect(end!.states).toBe("L1:1/1 F1:1/1 F1:1/1");
  for (const id of "AB")
    expect(end!.told).toContain(`${id} says no to C for term 2: it still hears a leader`);
});

test("a member is replaced by one change at a time", () => {
  const { told } = chaptersOf("replace-member").at(-1)!;
  expect(told.match(/The voters are .*/g)?.reverse()).toEqual([
    "The voters are A, B and C. D learns, without a vote.",
    "The voters are A and B. D learns, without a vote.",
    "The voters are A, B and D.",
  ]);
});
