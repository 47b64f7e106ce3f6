import { expect, test } from "vitest";
import { LONGEST_LINK, LONGEST_RUN_MS, readLink, writeLink } from "../../page/sim/link.ts";
import { Player } from "../../page/sim/player.ts";
import { SCENARIOS } from "../../page/sim/scenarios.ts";
import { PAGE_HTML, SIM_HTML } from "../../shared/http/page-html.ts";
import { played } from "./sim-support.ts";

function led(): Player {
  const player = new Player("seed=1", 0);
  player.goTo(3000);
  return player;
}

const STARTS = ["nodes=3", "nodes=5", ...SCENARIOS.map(({ name }) => `scenario=${name}`)];

test.each(STARTS)("whatever a user does to %s, its link opens the same moment", (start) => {
  for (let seed = 1; seed <= 3; seed++) {
    const player = played(start, seed, 25);
    const opened = new Player(player.link, 0);
    expect([opened.notice, opened.isPlaying]).toEqual([null, false]);
    expect(opened.simulation.chronicle.happenings).toEqual(player.simulation.chronicle.happenings);
    if (!start.includes("without-rule")) expect(player.simulation.chronicle.lostWrite).toBeNull();
  }
});

test("playing, stepping and going back pass through the same states", () => {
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

test("the simulator's sentences show the control characters of a command as escapes", () => {
  const player = new Player("seed=1", 0);
  player.choose({ type: "send", node: "", command: "SET x=\u202e1" });
  expect(player.simulation.chronicle.reply).toBe("SET x=\\u202e1 waits for a leader.");
  player.goTo(5000);
  const { reply, happenings } = player.simulation.chronicle;
  expect(reply).toContain("committed SET x=\\u202e1.");
  expect(JSON.stringify(happenings)).not.toContain("\u202e");
});

test("a choice in the past replaces the later ones", () => {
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
] as const)("after %s an entry is answered %i times soon, and %i times later", (type, soon, later) => {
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
});

test("a command waits for a leader, and a follower refuses one", () => {
  const player = new Player("seed=1", 0);
  player.choose({ type: "send", node: "", command: "SET x=5" });
  expect(player.simulation.chronicle.reply).toBe("SET x=5 waits for a leader.");
  player.goTo(3000);
  expect(player.simulation.chronicle.reply).toMatch(/^OK: \w committed SET x=5/);
  const { id } = player.simulation.nodes.find(({ raft }) => raft?.role === "Follower")!;
  player.choose({ type: "send", node: id, command: "SET y=1" });
  expect(player.simulation.chronicle.reply).toBe(`${id} is not the leader, and did not take SET y=1.`);
});

test("a link that is cut short or changed anywhere is refused, with a message", () => {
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
  ["scenario=figure-9", /does not have: figure-9/],
  ["x".repeat(LONGEST_LINK + 1), /too long/],
])("%.20s gets a message, and a new simulation", (link, message) => {
  expect(new Player(link, 1)).toMatchObject({ notice: expect.stringMatching(message), isPlaying: true });
});

test("a link of another release opens with a warning, and none runs beyond the limit", () => {
  const { moment } = led();
  expect(new Player(writeLink({ ...moment, state: "other" }), 0).notice).toContain("another release");
  expect(readLink(writeLink({ ...moment, atMs: LONGEST_RUN_MS + 1 }), 0)).toMatch(/damaged/);
});

test("a choice that the link cannot hold is refused", () => {
  const player = led();
  for (let count = 0; count < 100 && player.notice === null; count++) {
    player.choose({ type: "send", node: "", command: "é".repeat(40) });
  }
  expect(player.notice).toContain("cannot hold more choices");
  expect(new Player(player.link, 0).notice).toBeNull();
});

test("the core and the broken rule are in the simulator's page alone", () => {
  for (const word of ["only a leader commits by counting", "commitsByCount"]) {
    expect([SIM_HTML.includes(word), PAGE_HTML.includes(word)]).toEqual([true, false]);
  }
});
