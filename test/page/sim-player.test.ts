import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { MAX_LINK, MAX_RUN_MS, readLink, writeLink } from "../../page/sim/link.ts";
import { Player } from "../../page/sim/player.ts";
import { SCENARIOS } from "../../page/sim/scenarios.ts";
import { headlineOf } from "../../page/sim/shown-simulation.ts";
import { Simulation } from "../../page/sim/simulation.ts";
import { PAGE_HTML, SIM_HTML } from "../../shared/http/page-html.ts";
import { played, statesOf } from "./sim-support.ts";

function led(): Player {
  const player = new Player("seed=1", 0);
  player.goTo(3000);
  return player;
}

const STARTS = ["nodes=3", "nodes=5", ...SCENARIOS.map(({ name }) => `scenario=${name}`)];

test.each(STARTS)(
  "after random user actions starting from %s, the simulator's shareable URL reproduces the same state",
  { tags: "long" },
  (start) => {
    for (let seed = 1; seed <= 3; seed++) {
      const player = played(start, seed, 25);
      const opened = new Player(player.link, 0);
      expect([opened.notice, opened.isPlaying]).toEqual([null, false]);
      expect(opened.simulation.chronicle.timeline).toEqual(player.simulation.chronicle.timeline);
      if (!start.includes("without-rule")) expect(player.simulation.chronicle.lostWrite).toBeNull();
    }
  },
);

test("the simulator goes through the same states whether it is played, single-stepped or rewound", {
  tags: "long",
}, () => {
  const player = played("nodes=5", 7, 20);
  player.goTo(0);
  const states = Array.from({ length: 150 }, () => {
    player.step();
    return [player.simulation.now, player.simulation.digest] as const;
  });
  expect(new Set(states.map(([, digest]) => digest)).size).toBe(150);
  for (const [, digest] of states.toReversed()) {
    expect(player.simulation.digest).toBe(digest);
    player.back();
  }
  player.speed = 1;
  for (const [ms, digest] of states) {
    player.play(ms - player.drawnMs);
    expect(player.simulation.digest).toBe(digest);
  }
});

test("the simulator's messages escape control characters in a command", () => {
  const player = new Player("seed=1", 0);
  player.choose({ type: "send", node: "", command: "SET x=\u202e1" });
  expect(player.simulation.clients.reply).toBe("SET x=\\u202e1 is waiting for a leader.");
  player.goTo(5000);
  const [{ reply }, { timeline }] = [player.simulation.clients, player.simulation.chronicle];
  expect(reply).toContain("committed SET x=\\u202e1.");
  expect(JSON.stringify(timeline)).not.toContain("\u202e");
});

test("after rewinding the simulator, a new user action discards the later actions", () => {
  const player = led();
  player.choose({ type: "stop", node: "A" });
  player.goTo(2000);
  player.choose({ type: "stop", node: "B" });
  player.goTo(4000);
  expect(player.simulation.nodes.map(({ raft }) => raft !== null)).toEqual([true, false, true]);
});

test.each([
  ["drop", 0, 0],
  ["delay", 0, 1],
  ["repeat", 2, 2],
] as const)(
  "if the user chooses to %s an AppendEntries packet, it is acknowledged %i times at first and %i times in all",
  (type, soon, later) => {
    const player = led();
    player.choose({ type: "send", node: "", command: "SET x=5" });
    const { number, message } = player.simulation.network.packets.at(-1)!;
    player.choose({ type, packet: number });
    const receipts = new Set<number>();
    const receiptsBy = (ms: number) => {
      for (; player.simulation.nextMs <= ms; player.step()) {
        for (const packet of player.simulation.network.packets) {
          if (packet.isReceipt && packet.message.from === message.to) receipts.add(packet.number);
        }
      }
      return receipts.size;
    };
    expect([receiptsBy(3140), receiptsBy(3450)]).toEqual([soon, later]);
  },
);

test("in the simulator, a command waits for a leader, and a follower rejects commands", () => {
  const player = new Player("seed=1", 0);
  player.choose({ type: "send", node: "", command: "SET x=5" });
  expect(player.simulation.clients.reply).toBe("SET x=5 is waiting for a leader.");
  player.goTo(3000);
  expect(player.simulation.clients.reply).toMatch(/^OK: node \w committed SET x=5/);
  const { id } = player.simulation.nodes.find(({ raft }) => raft?.role === "Follower")!;
  player.choose({ type: "send", node: id, command: "SET y=1" });
  expect(player.simulation.clients.reply).toBe(`Node ${id} is not the leader, so it did not accept SET y=1.`);
});

test("a truncated or altered shareable URL of the simulator is reported as damaged", () => {
  const { link } = played("nodes=3", 1, 6);
  for (let at = 1; at < link.length; at++) {
    expect(readLink(link.slice(0, at), 0), link.slice(0, at)).toMatch(/damaged/);
    const changed = `${link.slice(0, at)}${link[at] === "7" ? "8" : "7"}${link.slice(at + 1)}`;
    expect(readLink(changed, 0), changed).toMatch(/damaged/);
  }
});

test.each([
  ["%%%", /damaged/],
  ["nodes=99", /damaged/],
  ["seed=-1", /damaged/],
  ["do=1:stop:A", /damaged/],
  ["scenario=figure-9", /unknown scenario: figure-9/],
  ["x".repeat(MAX_LINK + 1), /too long/],
])("the invalid simulator URL %.20s shows a notice and opens the first lesson", (link, message) => {
  expect(new Player(link, 1)).toMatchObject({ notice: expect.stringMatching(message), isPlaying: true });
});

test("a simulator URL from another release opens with a warning, and one past the simulated time limit is rejected", () => {
  const { position } = led();
  expect(new Player(writeLink({ ...position, state: "other" }), 0).notice).toContain("another release");
  expect(readLink(writeLink({ ...position, atMs: MAX_RUN_MS + 1 }), 0)).toMatch(/damaged/);
});

test("the simulator refuses a user action that would make its shareable link too long", () => {
  const player = led();
  for (let count = 0; count < 100 && player.notice === null; count++) {
    player.choose({ type: "send", node: "", command: "é".repeat(40) });
  }
  expect(player.notice).toContain("cannot store any more actions");
  expect(new Player(player.link, 0).notice).toBeNull();
});

test("only the simulator's page bundles the Raft implementation and the commit rule that is broken for teaching", () => {
  for (const word of ["only a leader commits by counting", "commitsByCount"]) {
    expect([SIM_HTML.includes(word), PAGE_HTML.includes(word)]).toEqual([true, false]);
  }
});

const RELEASED_LINKS: [link: string, states: string][] = JSON.parse(
  readFileSync(new URL("released-links.json", import.meta.url), "utf8"),
);

test.each(RELEASED_LINKS)(
  "the simulator URL %.50s from release 0.3 still opens the state that it opened then",
  (link, states) => {
    expect(statesOf(new Player(link, 0))).toBe(states);
  },
);

test("by default, the simulator plays one election step by step, and rests at its end", () => {
  const player = new Player("", 5);
  const shownMs = new Map<string, number>();
  for (let ms = 0; ms < 15_000 && player.isPlaying; ms += 20) {
    shownMs.set(player.scene!.title, 20 + (shownMs.get(player.scene!.title) ?? 0));
    player.play(20);
  }
  expect([...shownMs.keys()].join(" ")).toMatch(/^Every node starts.* requests votes.* vote for node A\.$/);
  expect(Math.min(...shownMs.values())).toBeGreaterThan(4000);
  expect([player.scene?.title, player.isPlaying]).toEqual(["Node A leads, elected by a majority.", false]);
});

test("after Back, the first lesson pauses at every scene", () => {
  const player = new Player("", 5);
  while (player.isPlaying) player.play(100_000);
  player.backToScene();
  player.backToScene();
  player.togglePlay();
  player.play(100_000);
  expect([player.sceneLabel, player.isPlaying]).toEqual(["scene 3 of 5", false]);
});

test("the simulator's slider spans a whole lesson, but in free play only the time that has passed", () => {
  const player = new Player("", 5);
  player.play(100_000);
  expect(player.simulation.now).toBeLessThan(player.endMs);
  player.goTo(player.endMs);
  expect(player.sceneLabel).toBe("scene 5 of 5");
  expect(led().endMs).toBe(3000);
});

test("pressing Continue visits every scene of every lesson, and ends in free play", () => {
  const player = new Player("", 5);
  const seen = new Set<string>();
  for (let presses = 0; presses < 200 && player.scenario !== null; presses++) {
    seen.add(`${player.scenario.name} ${player.simulation.scenes.length}`);
    player.goOn();
  }
  const counts = SCENARIOS.map(({ name }) => new Player(`scenario=${name}`, 1).sceneCount);
  expect([seen.size, player.scenario, player.isPlaying]).toEqual([
    counts.reduce((a, b) => a + b),
    null,
    true,
  ]);
});

test("in a simulated partition only the majority side commits, and its log overwrites the minority's", () => {
  const player = new Player("seed=1&nodes=5", 0);
  player.goTo(3000);
  const old = player.simulation.leader!.id;
  const [one, ...majority] = [..."ABCDE".replace(old, "")];
  player.choose({ type: "partition", groups: [old + one, majority.join("")] });
  player.choose({ type: "send", node: old, command: "SET x=1" });
  expect(headlineOf(player.simulation).title).toBe("is in a minority.");
  player.goTo(6000);
  player.choose({ type: "send", node: "", command: "SET x=2" });
  player.goTo(7000);
  player.choose({ type: "partition", groups: ["AB", "CD", "E"] });
  expect(headlineOf(player.simulation).title).toBe("No majority.");
  player.choose({ type: "partition", groups: [] });
  player.goTo(9000);
  const { nodes, clients } = player.simulation;
  expect(clients.all.map(({ state }) => state)).toEqual(["timed-out", "ok"]);
  for (const { entries } of nodes) expect(entries.flatMap(({ data }) => data ?? [])).toEqual(["SET x=2"]);
});

test.each(["A", "B", "C"])(
  "node %s wins the first election if the user triggers its election timeout immediately",
  (node) => {
    const player = new Player("seed=1", 0);
    player.choose({ type: "timeout", node });
    player.goTo(600);
    expect(player.simulation.leader?.id).toBe(node);
  },
);

test("a client whose node has crashed gets no OK, although another node commits its write", () => {
  const player = led();
  const { id } = player.simulation.leader!;
  player.choose({ type: "send", node: id, command: "SET x=5" });
  player.choose({ type: "stop", node: id });
  player.goTo(5999);
  expect(player.simulation.leader).toMatchObject({ commitIndex: 3 });
  expect(player.simulation.clients.reply).toContain("waiting for an OK");
});

test("a waiting client times out, even if all nodes are down", () => {
  const player = led();
  player.choose({ type: "send", node: "", command: "SET x=5" });
  for (const node of "ABC") player.choose({ type: "stop", node });
  player.goTo(6000);
  expect(player.simulation.clients.reply).toMatch(/timed out.*does not know whether SET x=5 took effect/);
});

test.each(SCENARIOS)(
  "taking over the lesson $name ends its script, also in the link",
  { tags: "long" },
  ({ name }) => {
    const player = new Player(`scenario=${name}`, 1);
    const faultsOf = ({ simulation }: Player) =>
      simulation.nodes.map(({ raft, isCutOff, group }) => [raft === null, isCutOff, group]);
    const before = faultsOf(player);
    player.choose({ type: "take-over" });
    player.goTo(5000);
    const opened = new Player(player.link, 0);
    expect([opened.notice, opened.simulation.scenes.length, faultsOf(opened)]).toEqual([null, 1, before]);
    expect(opened.simulation.clients.all.filter(({ state }) => state === "sending")).toEqual([]);
  },
);

test("Step stops at a lesson's last scene", () => {
  const player = new Player("scenario=write", 1);
  for (let steps = 0; steps < 100; steps++) player.step();
  expect([player.isAtLastScene, player.simulation.now]).toEqual([true, player.scene?.atMs]);
});

test("a state has the digest that it had in release 0.9, so that its links open without a warning", () => {
  expect(new Simulation({ seed: 7, nodes: 3 }).digest).toBe("8tk70w1vb3");
});
