import { expect, test } from "vitest";
import { packetName } from "../../page/sim/names.ts";
import { Player } from "../../page/sim/player.ts";
import { SCENARIOS } from "../../page/sim/scenarios.ts";
import { termClass } from "../../page/views/term-class.ts";
import { scenesOf as playersOf, statesOf } from "./sim-support.ts";

/** Tests that the text of each lesson scene matches what the simulated Raft instances did. */

function scenesOf(name: string) {
  return Array.from(playersOf(name), (player) => {
    const { nodes, chronicle, clients, network, now, leader } = player.simulation;
    return {
      now,
      said: `${player.scene!.title} ${player.scene!.text}`,
      states: statesOf(player),
      votes: nodes.map(({ hardState }) => hardState.votedFor ?? "-").join(""),
      waits: nodes.map(({ deadline }) => deadline - now),
      clients: clients.all.map(({ node, state }) => `${node} ${state}`).join(),
      packets: network.packets.filter(({ isLost }) => !isLost).map(packetName),
      progress: leader?.raft?.view().peers.map(({ matchIndex, nextIndex }) => `${matchIndex} ${nextIndex}`),
      reply: clients.reply,
      lostWrite: chronicle.lostWrite,
      told: chronicle.timeline.map(({ node, sentence }) => [node, ...sentence].join(" ").trim()).join("\n"),
    };
  });
}

/** Checks each scene's text against the nodes' states, their votes and the clients' states. */
function expectScenes(name: string, claims: readonly (readonly [said: RegExp, seen: string])[]) {
  const scenes = scenesOf(name);
  expect(
    scenes.map(({ said, states, votes, clients }) => [said, `${states} ${votes} ${clients}`.trim()]),
  ).toEqual(claims.map(([said, seen]) => [expect.stringMatching(said), seen]));
  return scenes;
}

test.each(SCENARIOS)(
  "each scene of the simulator lesson $name is short, and highlights only elements that exist",
  ({ name }) => {
    for (const { scene, simulation } of playersOf(name)) {
      const { nodes, clients, network, leader } = simulation;
      const things = {
        client: clients.all.length > 0,
        messages: network.packets.length > 0,
        timers: nodes.some(({ raft }) => raft?.role === "Follower"),
        votes: nodes.some(({ hardState }) => hardState.votedFor !== null),
        indexes: leader !== undefined,
      };
      const there = [
        ...Object.entries(things).flatMap(([thing, isThere]) => (isThere ? thing : [])),
        ...nodes.flatMap(({ id, entries }) => [
          id,
          ...entries.flatMap(({ index }) => [`#${index}`, `${id}#${index}`]),
        ]),
      ];
      expect(there, scene!.title).toEqual(expect.arrayContaining([...scene!.marks]));
      expect(scene!.text.length, scene!.title).toBeLessThan(180);
    }
  },
);

test.each(SCENARIOS)(
  "the lesson $name gives each node one name, which cannot be read as an article",
  ({ name, lookFor }) => {
    const named = /nodes? [A-G]((, | and | or )[A-G])*\b/gi;
    const article =
      /\bA (candidate|client|committed|copy|dashed|follower|leader|learner|majority|new|node|term|timeout|voter)\b/g;
    // In the timeline, the view puts "Node" before the id that begins a line.
    for (const { said, told, reply } of scenesOf(name))
      for (const text of [lookFor, said, reply ?? "", told.replace(/^[A-G] /gm, "")])
        expect(text.replace(named, "").replace(article, "")).not.toMatch(/\b([A-G]|S\d)\b/);
  },
);

test("no lesson before the pre-vote lesson shows or mentions a pre-vote", () => {
  const before = SCENARIOS.slice(
    0,
    SCENARIOS.findIndex(({ name }) => name === "pre-vote"),
  );
  expect(before.map(({ name }) => name)).toEqual(["election", "write", "leader-crash", "two-against-three"]);
  for (const { name } of before) expect(JSON.stringify(scenesOf(name))).not.toMatch(/pre-vote/i);
});

test("the election lesson's text matches the simulated states", () => {
  const [start, asked, voted, , last] = expectScenes("election", [
    [/starts as a follower/, "F0:/0 F0:/0 F0:/0 ---"],
    [/^Node A times out first.*term 1.*voted for itself/, "C1:/0 F0:/0 F0:/0 A--"],
    [/^Nodes B and C vote for node A/, "C1:/0 F1:/0 F1:/0 AAA"],
    [/^Node A leads, elected by a majority.*2 of the 3/, "L1:1/0 F1:/0 F1:/0 AAA"],
    [/^Heartbeats/, "L1:1/1 F1:1/1 F1:1/1 AAA"],
  ]);
  expect(start!.said.match(/\d+(?= ms)/g)!.map(Number)).toEqual(start!.waits);
  expect(Math.min(...start!.waits)).toBe(start!.waits[0]);
  expect([asked!.packets, voted!.packets.sort(), last!.packets]).toEqual([
    ["A to B: vote?", "A to C: vote?"],
    ["B to A: yes", "C to A: yes"],
    ["A to B: heartbeat", "A to C: heartbeat"],
  ]);
});

test("the write lesson's text matches the simulated states", () => {
  const scenes = expectScenes("write", [
    [/client sends x=5.*one entry/, "L1:1/1 F1:1/1 F1:1/1 AAA A sending"],
    [/Only node A has a copy/, "L1:11/1 F1:1/1 F1:1/1 AAA A waiting"],
    [/^Nodes B and C store x=5/, "L1:11/1 F1:11/1 F1:11/1 AAA A waiting"],
    [/A commits x=5\. Node B has responded.*2 of 3/, "L1:11/2 F1:11/1 F1:11/1 AAA A ok"],
    [/client get an OK/, "L1:11/2 F1:11/1 F1:11/1 AAA A ok"],
    [/commit index, 2/, "L1:11/2 F1:11/2 F1:11/2 AAA A ok"],
    [/matchIndex.*here 2.*nextIndex.*here 3/, "L1:11/2 F1:11/2 F1:11/2 AAA A ok"],
  ]);
  expect([2, 3, 6].map((at) => scenes[at]!.progress)).toEqual([
    ["1 3", "1 3"],
    ["2 3", "1 3"],
    ["2 3", "2 3"],
  ]);
});

test("the leader crash lesson's text matches the simulated states", () => {
  const [, silence] = expectScenes("leader-crash", [
    [/x=5 is committed/, "L1:11/2 F1:11/2 F1:11/2 AAA A ok"],
    [/heartbeats stop/, "-1:11/2 F1:11/2 F1:11/2 AAA"],
    [/^Node B requests votes in term 2.*nodes B and C/, "-1:11/2 C2:11/2 F1:11/2 ABA"],
    [/^Node B wins and still has x=5/, "-1:11/2 L2:112/2 F2:11/2 ABB"],
    [/B has committed y=10 with node C/, "-1:11/2 L2:1122/4 F2:1122/4 ABB B ok"],
    [/^Node A returns.*term 2.*two entries/, "F2:1122/4 L2:1122/4 F2:1122/4 -BB B ok"],
  ]);
  expect([silence!.packets, silence!.waits[1]! < silence!.waits[2]!]).toEqual([[], true]);
});

test("the text of the lesson on a two-against-three partition matches the simulated states", () => {
  const split = "F1:11/1 L2:122/3 F2:122/3 F2:122/3 F1:11/1 ABBBA A waiting,B ok";
  const healed = "F2:122/3 L2:122/3 F2:122/3 F2:122/3 F2:122/3 -BBB- A waiting,B ok";
  const scenes = expectScenes("two-against-three", [
    [/network splits/, "L1:1/1 F1:1/1 F1:1/1 F1:1/1 F1:1/1 AAAAA"],
    [/Only nodes A and E have x=1/, "L1:11/1 F1:1/1 F1:1/1 F1:1/1 F1:11/1 AAAAA A waiting"],
    [
      /Node B is elected for term 2.*A has stepped down/,
      "F1:11/1 L2:12/1 F2:1/1 F2:12/1 F1:11/1 ABBBA A waiting",
    ],
    [/^Node B commits x=2\. Nodes B, C and D have x=2/, split],
    [/differ at index 2/, split],
    [/x=1 is dropped/, healed],
    [/never got an OK/, healed],
  ]);
  expect(scenes[2]!.told).toContain("A steps down. It has not heard from a majority");
  expect(scenes.at(-1)!.lostWrite).toBeNull();
});

test.each(SCENARIOS)(
  "the lesson $name says in two sentences what to look for, and cites a section for further reading",
  ({ lookFor, section }) => {
    expect(lookFor.split(/(?<=\.) /)).toHaveLength(2);
    expect(section).toMatch(/sections? \d/);
  },
);

test("a split vote ends a term without a leader", () => {
  const [, split, end] = scenesOf("split-vote");
  const [, b, c, d, e] = split!.waits as [number, number, number, number, number];
  expect(b < e && e <= Math.min(c, d)).toBe(true);
  expect(end!.said).toContain(`B wins term 3. Node B timed out first, ${e - b} ms before node E.`);
  expect(split!.states).toBe("-1:1/1 C2:1/1 F2:1/1 F2:1/1 C2:1/1");
  for (const vote of ["C votes for node B", "D votes for node E"])
    expect(split!.told).toContain(`${vote} in term 2`);
  expect(end!.told).toMatch(/^\w wins term 3/);
  expect(end!.told).not.toContain("wins term 2");
});

test("the Figure 7 lesson starts with the logs from the Raft paper, and ends with the leader's log on every node", () => {
  const [start, , elected, searching, end] = scenesOf("figure-7");
  expect(start!.states.match(/(?<=:)\d+/g)).toEqual([
    "1114455666",
    "111445566",
    "1114",
    "11144556666",
    "111445566677",
    "1114444",
    "11122233333",
  ]);
  for (const id of "DE")
    for (const what of ["the pre-vote of node A", "node A"])
      expect(elected!.told).toContain(`${id} rejects ${what} for term 8`);
  expect(elected!.told.match(/ rejects /g)).toHaveLength(4);
  expect(end!.states).toBe(`L${Array(7).fill("8:11144556668/11").join(" F")}`);
  expect(end!.lostWrite).toBeNull();
  expect([elected!.votes, elected!.said]).toEqual([
    "AAA--AA",
    expect.stringMatching(/nodes A, B, C, F and G voted for node A/),
  ]);
  expect(searching!.progress).toEqual(Array(6).fill("0 11"));
  // The commit index moves from 3 to 11.
  expect(end!.told).toContain("A commits 8 entries.");
  // The cells of this lesson show indexes and terms, but no commands.
  expect(end!.told).toContain("E drops #11 and #12");
  expect(end!.told).not.toContain("=");
  expect(new Set([1, 2, 3, 4, 5, 6, 7, 8].map(termClass)).size).toBe(8);
});

const FIGURE_8 = [
  "L2:2/1 F2:2/1 F2:2/1 F2:2/1 F2:2/1",
  "L2:22/1 F2:22/1 F2:2/1 F2:2/1 F2:2/1",
  "-2:22/1 F3:22/1 F3:2/1 F3:2/1 -3:23/1",
  "L4:224/1 F4:22/1 F4:2/1 F4:2/1 -3:23/1",
];

test.each([
  ["figure-8-without-rule", 2, /^OK/, "SET x=1"],
  ["figure-8", 1, /waiting for an OK/, null],
])(
  "in the lesson %s, the leader's commit index is %i once an old-term entry (x=1) is on three of five nodes",
  (name, commit, reply, lostWrite) => {
    const scenes = scenesOf(name);
    expect(scenes.map(({ states }) => states)).toEqual([
      ...FIGURE_8,
      `L4:224/${commit} F4:22/1 F4:22/1 F4:2/1 -3:23/1`,
      ...Array(2).fill(`-4:224/${commit} F5:22/1 F5:22/1 F5:2/1 L5:235/1`),
      `-4:224/${commit} F5:235/3 F5:235/3 F5:235/3 L5:235/3`,
    ]);
    expect(scenes.map(({ said }) => /^\((\w)\)/.exec(said)?.[1] ?? "-").join("")).toBe("-abccddd");
    expect(scenes[0]!.said).not.toContain("(e)");
    expect([2, 5].map((at) => scenes[at]!.votes)).toEqual(["A-EEE", "AEEEE"]);
    expect(scenes.at(-1)).toMatchObject({ reply: expect.stringMatching(reply), lostWrite });
  },
);

test("in the Figure 8 lesson, committing a current-term entry also commits the older entry, so stale node E cannot win", () => {
  const [committed, refused, , end] = scenesOf("figure-8-commit").slice(5);
  expect(committed).toMatchObject({
    states: "L4:224/3 F4:224/3 F4:224/3 F4:2/1 -3:23/1",
    reply: "OK: node A committed SET x=1.",
  });
  for (const id of "BC")
    expect(refused!.told).toContain(
      `${id} rejects the pre-vote of node E for term 5: the candidate's log ends in term 3, and the voter's ends in term 4`,
    );
  expect(end!.states).toBe("-4:224/3 L5:2245/4 F5:2245/4 F5:2245/4 F5:2245/4");
});

test("a partitioned leader commits nothing, and drops its write", () => {
  const [, alone, split, healed] = scenesOf("partitioned-leader");
  expect(alone!.states).toBe("L1:111/2 F1:11/2 F1:11/2");
  expect(split!.states).toBe("F1:111/2 L2:1122/4 F2:1122/4");
  expect([alone!.clients, healed!.clients]).toEqual(["A waiting", "A waiting,B ok"]);
  expect(healed!.told).toContain("A drops SET lost=1");
});

test("with pre-vote a node that was cut off causes no election", () => {
  const [, cut, end] = scenesOf("pre-vote");
  expect(cut!.told.match(/C times out/g)).toHaveLength(2);
  expect(end!.states).toBe("L1:1/1 F1:1/1 F1:1/1");
  for (const id of "AB")
    expect(end!.told).toContain(
      `${id} rejects the pre-vote of node C for term 2: it still has an active leader`,
    );
});

test("the response to a pre-vote is not labeled like a vote", () => {
  const player = new Player("scenario=pre-vote", 1);
  const labels = new Set<string>();
  for (; !player.isAtLastScene; player.step())
    for (const packet of player.simulation.network.packets) labels.add(packetName(packet));
  expect(labels).toContain("A to C: pre-vote: no");
});

test("the member replacement lesson changes the membership one node at a time", () => {
  const { told } = expectScenes("replace-member", [
    [/D is a new machine with an empty disk/, "L1:11/2 F1:11/2 -1:11/2 -0:/0 AAA- A ok"],
    [/learner receives the log/, "L1:111/3 F1:111/3 -1:11/2 F1:111/3 AAA- A ok"],
    [/^Node C is removed/, "L1:1111/4 F1:1111/3 -1:11/2 F1:111/3 AAA- A ok"],
    [/^Node D becomes a voter/, "L1:11111/5 F1:11111/5 -1:11/2 F1:11111/5 AAA- A ok"],
  ]).at(-1)!;
  expect(told.match(/The voters are .*/g)?.reverse()).toEqual([
    "The voters are nodes A, B and C. Node D is a non-voting learner.",
    "The voters are nodes A and B. Node D is a non-voting learner.",
    "The voters are nodes A, B and D.",
  ]);
});
