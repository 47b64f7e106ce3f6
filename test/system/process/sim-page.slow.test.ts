import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { BrowserContextOptions } from "playwright-core";
import { describe, expect } from "vitest";
import { packetName } from "../../../page/sim/names.ts";
import { Player } from "../../../page/sim/player.ts";
import { SCENARIOS } from "../../../page/sim/scenarios.ts";
import { played, scenesOf } from "../../page/sim-support.ts";
import { axeFindings } from "../../support/process/axe-findings.ts";
import { ClusterPage, SIZES, startCluster } from "../../support/process/cluster-page.ts";
import type { Sandbox } from "../../support/process/sandbox.ts";
import { CHECKOUT, test } from "../../support/process/sandbox-test.ts";
import { CHROMIUM, openBrowser } from "../../support/process/web-browser.ts";

/** The file that `npm run build:sim` writes, opened from the disk. */
async function openFile(sandbox: Sandbox, link: string, options: BrowserContextOptions = {}) {
  const file = join(sandbox.directory, "hand out.html");
  execFileSync(process.execPath, [join(CHECKOUT, "scripts/build-sim.ts"), file]);
  return await ClusterPage.open(await openBrowser(sandbox), `${pathToFileURL(file)}#${link}`, options);
}

const stateOf = ({ page }: ClusterPage) => page.locator("main[data-state]").getAttribute("data-state");

/** Opens the player's moment in the page. */
async function show({ page }: ClusterPage, { link, simulation }: Player): Promise<void> {
  await page.evaluate(`location.hash = ${JSON.stringify(link)}`);
  await page.waitForSelector(`main[data-state="${simulation.digest}"]`);
}

/** Free play with an elected leader. */
function led(nodes: number): Player {
  const player = new Player(`seed=1&nodes=${nodes}`, 0);
  player.goTo(3000);
  return player;
}

/** The texts of those elements that are clipped, covered or outside the window, without scrolling. */
function obscured({ page }: ClusterPage, selector: string): Promise<string[]> {
  return page.evaluate(`{
    const all = [...document.querySelectorAll(${JSON.stringify(selector)})];
    if (all.length === 0) throw new Error("there is no such element");
    all.filter((one) => {
      const { x, width, top, bottom } = one.getBoundingClientRect();
      return [top + 2, bottom - 2].some((y) => !one.contains(document.elementFromPoint(x + width / 2, y)));
    }).map((one) => one.innerText);
  }`);
}

/** For each node, and for each message, on which side of the partition's wall it is drawn: 1 or -1, or 0 on the wall. */
function sides({
  page,
}: ClusterPage): Promise<{ walls: number; nodes: Record<string, number>; packets: number[] }> {
  return page.evaluate(`{
    const path = document.querySelector("svg > .wall").getAttribute("d");
    const [ax, ay, bx, by] = path.match(/[\\d.]+/g).map(Number);
    const sideOf = (one) => {
      const { e, f } = one.transform.baseVal[0].matrix;
      return Math.sign(Math.round(((e - ax) * (by - ay) - (f - ay) * (bx - ax)) / 100)) || 0;
    };
    ({
      walls: path.match(/M/g).length,
      nodes: Object.fromEntries([...document.querySelectorAll(".disc")].map((one) => [one.querySelector(".id").textContent, sideOf(one)])),
      packets: [...document.querySelectorAll(".packet")].map(sideOf),
    });
  }`);
}

/** The pairs of things in the picture that cover each other: labels of messages, votes, clients, nodes and their captions. */
function overlaps({ page }: ClusterPage): Promise<string[]> {
  return page.evaluate(`{
    const things = [...document.querySelectorAll(".letter:has(text) rect, .ballot rect, .client .box, .disc .body, .disc g text")]
      .filter((one) => one.checkVisibility({ visibilityProperty: true }))
      .map((one) => ({ group: one.closest(".disc") ?? one.parentNode, box: one.getBoundingClientRect() }));
    const shared = (a, b, from, to) => Math.min(a[to], b[to]) - Math.max(a[from], b[from]);
    things.flatMap((one, at) => things.slice(0, at)
      .filter(({ group, box }) => group !== one.group && shared(box, one.box, "left", "right") > 3 && shared(box, one.box, "top", "bottom") > 3)
      .map(({ group }) => group.textContent + " / " + one.group.textContent));
  }`);
}

const WINDOWS = [
  { name: "laptop", viewport: { width: 1366, height: 641 }, inSight: ".scene, .node, .picture" },
  { name: "phone", viewport: { width: 390, height: 664 }, inSight: ".scene, .node" },
];

/** Reaches a control by Tab alone. */
async function tabTo({ page }: ClusterPage, name: RegExp): Promise<void> {
  for (let tabs = 0; tabs < 80; tabs++) {
    const focused = await page.evaluate<string>(
      `(({ labels, innerText, tagName }) => tagName === "BODY" ? "" : labels?.[0]?.innerText ?? innerText)(document.activeElement)`,
    );
    if (name.test(focused)) return;
    await page.keyboard.press("Tab");
  }
  throw new Error(`Tab does not reach ${name}`);
}

describe.skipIf(CHROMIUM === null)("the simulator", () => {
  test("the simulator page is served by a node, plays automatically, sends no requests and stores nothing", async ({
    sandbox,
  }) => {
    const [{ urls }, browser] = await Promise.all([startCluster(sandbox, 1), openBrowser(sandbox)]);
    const seen = await ClusterPage.open(browser, urls[0]!);
    await seen.page.getByRole("link", { name: "Simulator" }).click();
    await seen.shows("Lesson 1 of");
    const asked = seen.requests.length;
    await seen.shows("Leader", "Node A");
    await seen.page.getByLabel("Scenario").selectOption("Free play, three nodes");
    await seen.page.getByLabel("Speed").selectOption("real");
    const old = await seen.leader();
    await seen.send("SET x=5");
    for (const id of "ABC") await seen.shows(/Term \d.*Commit 0.*SET x=5/, `Node ${id}`);
    await seen.press(`Crash ${old}`);
    await seen.leader(old);
    await seen.press("Pause");
    expect(seen.requests.slice(asked)).toEqual([]);
    expect(
      await seen.page.evaluate("localStorage.length + sessionStorage.length + document.cookie.length"),
    ).toBe(0);

    const state = await stateOf(seen);
    const other = await ClusterPage.open(browser, seen.page.url());
    expect(await stateOf(other)).toBe(state);
    expect(await other.page.innerText("main .logs")).toBe(await seen.page.innerText("main .logs"));
    await other.page.goto(seen.page.url().slice(0, -3));
    await other.shows("This link is damaged");
    expect(await other.page.getByRole("link", { name: "Keys" }).getAttribute("href")).toBe(
      `${urls[0]}/#/keys`,
    );
    await other.page.getByRole("link", { name: "Cluster" }).click();
    await other.shows("is the only voter");
    expect([...seen.errors, ...other.errors]).toEqual([]);
  });

  test.for(["nodes=5", "scenario=figure-8-without-rule"])(
    "the simulator steps through the same states in the browser as under Node: %s",
    async (start, { sandbox }) => {
      const author = played(start, 5, start === "nodes=5" ? 30 : 0);
      author.goTo(0);
      const seen = await openFile(sandbox, author.link);
      const player = new Player(author.link, 0);
      const expected = Array.from({ length: 300 }, () => {
        player.step();
        return player.simulation.digest;
      });
      const states = await seen.page.evaluate(`
      const step = [...document.querySelectorAll("button")].find((one) => one.innerText === "Step");
      Array.from({ length: 300 }, () => (step.click(), document.querySelector("main").dataset.state))`);
      expect(states).toEqual(expected);
      // In a lesson, Back goes to the previous scene.
      if (player.scene) await seen.press("Take over");
      await seen.press("Back");
      expect(await stateOf(seen)).toBe(expected.findLast((state) => state !== expected.at(-1)));
      expect(seen.errors).toEqual([]);
    },
  );

  test.for(SIZES)(
    "the simulator plays the Figure 8 lesson on a $name",
    async ({ name, viewport }, { sandbox }) => {
      const seen = await openFile(sandbox, "seed=1", { viewport });
      await seen.page.getByLabel("Scenario").selectOption("Figure 8 without the rule");
      await seen.page.getByLabel("Speed").selectOption("real");
      for (let scene = 1; scene < 8; scene++) {
        if (name === "laptop") expect(await seen.outOfSight(".picture, .node, .scene")).toEqual([]);
        await seen.press("Play");
        await seen.shows(`scene ${scene + 1} of`);
        await stateOf(seen);
      }
      await seen.shows(/A committed write is gone.*An acknowledged write is lost/);
      expect(await seen.page.evaluate("document.documentElement.scrollWidth")).toBe(viewport.width);
      await seen.press("Next lesson");
      await seen.shows("Is a majority enough?");
    },
  );

  test.for(WINDOWS)(
    "each simulator scene and its logs fit on one screen of a $name",
    async ({ viewport, inSight }, { sandbox }) => {
      const seen = await openFile(sandbox, "seed=1", { viewport });
      for (const { name } of SCENARIOS) {
        for (const { link, simulation, scene, sceneLabel } of scenesOf(name)) {
          await seen.page.evaluate(`location.hash = ${JSON.stringify(link)}`);
          await seen.page.waitForSelector(`main[data-state="${simulation.digest}"]`);
          await seen.shows(sceneLabel);
          expect(await seen.outOfSight(inSight), scene!.title).toEqual([]);
          const right = `Math.max(...[...document.querySelectorAll(".log li, .play-bar button")].map((one) => one.getBoundingClientRect().right))`;
          expect(await seen.page.evaluate(right), scene!.title).toBeLessThan(viewport.width);
        }
      }
      expect(await seen.page.getByRole("button", { name: /Crash|Send/ }).count()).toBe(0);
      expect(await seen.page.locator(".scene button").count()).toBe(0);
      expect(seen.errors).toEqual([]);
    },
  );

  test("no label in the simulator's picture covers a node or another label", async ({ sandbox }) => {
    const seen = await openFile(sandbox, "seed=1");
    const check = async (player: Player) => {
      await show(seen, player);
      expect.soft(await overlaps(seen), player.link).toEqual([]);
    };
    for (const { name } of SCENARIOS) for (const player of scenesOf(name)) await check(player);
    const player = new Player("seed=1&nodes=5", 0);
    player.goTo(3000);
    player.choose({ type: "send", node: "", command: "SET color=blue" });
    await check(player);
    expect(await seen.page.locator(".packet text").count()).toBeGreaterThan(1);
    for (let step = 0; step < 12; step++) {
      player.step();
      await check(player);
    }
    for (const nodes of [3, 5])
      for (let seed = 1; seed <= 25; seed++) await check(played(`nodes=${nodes}`, seed, seed));
  });

  test("the first lesson has its introduction above the diagram, and draws the messages that it lists", async ({
    sandbox,
  }) => {
    const seen = await openFile(sandbox, "", { viewport: WINDOWS[0]!.viewport });
    await seen.shows("Candidate", "Node A");
    await seen.shows(/With Raft, several computers.*scene 4 of.*Node A leads/);
    const [introduction, picture] = await Promise.all(
      [".look-for", ".picture"].map((one) => seen.page.locator(one).boundingBox()),
    );
    expect(introduction!.y).toBeLessThan(picture!.y);
    const listed = await seen.region("Messages on their way").getByRole("button").count();
    expect([listed > 0, await seen.page.locator(".packet:visible").count()]).toEqual([true, listed]);
  });

  test.for(["scenario=write", "seed=1&nodes=3", "seed=1&nodes=5"])(
    "the diagram is the largest thing on a laptop's screen: %s",
    async (link, { sandbox }) => {
      const seen = await openFile(sandbox, link, { viewport: { width: 1366, height: 768 } });
      const largest = await seen.page.evaluate(`{
      const area = (one) => (({ width, top, bottom }) => width * (Math.min(bottom, innerHeight) - top))(one.getBoundingClientRect());
      [...document.querySelectorAll(".panel")].sort((a, b) => area(b) - area(a))[0].className;
    }`);
      expect(largest).toContain("picture");
    },
  );

  test("a lesson says that nothing is committed until the first entry is", async ({ sandbox }) => {
    const seen = await openFile(sandbox, "");
    await seen.shows(/Leader.*Nothing committed.*#1/, "Node A");
    await seen.page.getByRole("slider").press("End");
    await seen.shows(/Term 1 · Commit 1/, "Node A");
  });

  test("on a phone, the simulator's header has one row, and its diagram fills the width", async ({
    sandbox,
  }) => {
    const seen = await openFile(sandbox, "scenario=figure-7", { viewport: WINDOWS[1]!.viewport });
    expect((await seen.page.getByRole("banner").boundingBox())!.height).toBeLessThan(40);
    expect(await seen.page.evaluate(`document.querySelector("svg").getScreenCTM().a`)).toBeGreaterThan(0.8);
  });

  test.for([
    { width: 1280, height: 800 },
    { width: 390, height: 844 },
  ])(
    "the simulator opens with its newest event in sight, at a width of $width",
    async (viewport, { sandbox }) => {
      const seen = await openFile(sandbox, "", { viewport });
      await seen.shows("Node A leads, elected by a majority");
      expect(await seen.outOfSight(".scene, .node, .picture, .story li:first-child")).toEqual([]);
    },
  );

  test("the simulator fits a 360 px wide screen in every lesson scene, under manual control, and with a long command", async ({
    sandbox,
  }) => {
    const [{ urls }, browser] = await Promise.all([startCluster(sandbox, 1), openBrowser(sandbox)]);
    const seen = await ClusterPage.open(browser, `${urls[0]}/sim#seed=1`, {
      viewport: { width: 360, height: 700 },
    });
    const fits = async (what: string) => expect.soft(await seen.tooWide(), what).toEqual([]);
    for (const { name } of SCENARIOS) {
      for (const player of scenesOf(name)) {
        await show(seen, player);
        await fits(player.scene!.title);
      }
      for (const button of ["State of B", "Take over"]) {
        await seen.page.getByRole("button", { name: button }).dispatchEvent("click");
        await fits(`${name}: ${button}`);
      }
    }
    const player = new Player("seed=1&nodes=5", 0);
    player.goTo(3000);
    await show(seen, player);
    await seen.send("W".repeat(40));
    await seen.region("Messages on their way").getByRole("button", { name: "WW" }).first().click();
    for (let step = 0; step < 12; step++) {
      await fits(`step ${step} of a long command`);
      await seen.press("Step");
    }
  });

  test.for([
    ["light", WINDOWS[0]!.viewport],
    ["dark", WINDOWS[1]!.viewport],
  ] as const)(
    "the simulator passes axe's accessibility checks in the %s theme",
    async ([colorScheme, viewport], { sandbox }) => {
      const seen = await openFile(sandbox, "scenario=figure-7", { colorScheme, viewport });
      expect(await axeFindings(seen)).toEqual([]);
      await seen.page.getByLabel("Scenario").selectOption("Two against three");
      await seen.page.locator("h1").click();
      for (let presses = 0; presses < 6; presses++) await seen.page.keyboard.press("ArrowRight");
      // One press starts a scene, and the next ends it unless it has ended by itself.
      await seen.shows(/scene [4-7] of/);
      await seen.press("State of B");
      expect(await axeFindings(seen)).toEqual([]);
      await seen.page.keyboard.press("Escape");
      await seen.press("Take over");
      await seen.press("Crash B");
      expect(await axeFindings(seen)).toEqual([]);
      await seen.page.keyboard.press("?");
      expect(await axeFindings(seen)).toEqual([]);
    },
  );

  test("a presenter can use keyboard shortcuts, inspect a node, and trigger a partition and a timeout", async ({
    sandbox,
  }) => {
    const seen = await openFile(sandbox, "scenario=write");
    const { keyboard } = seen.page;
    await keyboard.press("Space");
    await seen.shows("scene 2 of 7");
    await keyboard.press("ArrowRight");
    await seen.shows("scene 3 of 7");
    await keyboard.press("ArrowLeft");
    await seen.shows("scene 2 of 7");
    await seen.page.locator(".disc.Leader .id").click();
    await seen.shows(
      /currentTerm\s*1.*votedFor\s*A.*#2 SET x=5.*nextIndex\[\]\s*B: 3, C: 3.*matchIndex\[\]\s*B: 1/,
      "State of A",
    );
    await keyboard.press("?");
    await seen.page.getByRole("dialog", { name: "Keyboard shortcuts" }).waitFor();
    await keyboard.press("Escape");

    const player = new Player("seed=1", 0);
    await seen.page.evaluate(`location.hash = ${JSON.stringify(player.link)}`);
    await seen.press("Time out B now");
    await seen.shows("B times out", "What happened");
    await seen.press("Split off C");
    await seen.shows("The groups are AB and C", "What happened");
    await keyboard.press("Space");
    await seen.shows("Leader", "Node B");
    await seen.press("Heal");
    await seen.shows("Term 1", "Node C");
    await seen.page.getByRole("textbox", { name: "Command" }).pressSequentially("a b?");
    expect(await seen.page.getByRole("textbox", { name: "Command" }).inputValue()).toBe("a b?");
  });

  test("the simulator can be operated by keyboard alone, and a message can also be selected with the pointer", async ({
    sandbox,
  }) => {
    const player = new Player("seed=1", 0);
    player.goTo(3000);
    const leader = player.simulation.leader!.id;
    const seen = await openFile(sandbox, player.link);
    const { keyboard } = seen.page;
    const press = (name: RegExp) => tabTo(seen, name).then(() => keyboard.press("Enter"));
    await tabTo(seen, /^Command/);
    await keyboard.type("SET x=5\n");
    await press(/: x=5$/);
    await seen.shows(/prevLogIndex\s*1.*entries\s*#2 SET x=5 \(term \d\)/, "Messages on their way");
    for (const action of [/^Delay/, /^Repeat/, /^Drop/]) await press(action);
    await seen.shows(/is dropped.*is sent twice.*is delayed/, "What happened");
    await press(new RegExp(`^Cut off ${leader}`));
    await seen.shows("Leader, cut off", `Node ${leader}`);
    await keyboard.press("Enter");
    await seen.shows(`${leader} is reconnected`, "What happened");
    const state = await stateOf(seen);
    await press(/^Step/);
    expect(await stateOf(seen)).not.toBe(state);
    await seen.page.locator(".packet").last().click();
    await seen.shows(/AppendEntries/, "Messages on their way");
    await tabTo(seen, /^Scenario/);
    await keyboard.press("ArrowDown");
    await seen.shows("Follower", "Node E");
  });

  test("after Take over, the lesson's script crashes no node", async ({ sandbox }) => {
    const seen = await openFile(sandbox, "scenario=leader-crash");
    await seen.press("Take over");
    await seen.page.getByLabel("Speed").selectOption("real");
    await seen.press("Play");
    await seen.page.locator(".play-bar time", { hasText: /^[1-9]/ }).waitFor();
    expect(await seen.region("What happened").innerText()).not.toContain("crashes");
    await seen.shows("Leader", "Node A");
  });

  test("a partition is drawn as two sides, and no message passes its wall", async ({ sandbox }) => {
    const seen = await openFile(sandbox, "seed=1");
    for (const side of ["BD", ..."ABCDE"]) {
      const player = led(5);
      const others = [..."ABCDE"].filter((id) => !side.includes(id));
      player.choose({ type: "partition", groups: [others.join(""), side] });
      // Only this node has messages in flight, and they have almost arrived.
      const node = side[0]!;
      for (const other of "ABCDE".replace(node, "")) player.choose({ type: "stop", node: other });
      player.goTo(5000);
      while (player.simulation.network.packets.length === 0) player.step();
      player.goTo(player.simulation.nextMs - 1);
      await show(seen, player);
      const { walls, nodes, packets } = await sides(seen);
      expect(walls).toBe(1);
      expect([..."ABCDE"].filter((id) => nodes[id] === nodes[node]).join("")).toBe(side);
      expect([packets.length > 0, packets.includes(-nodes[node]!)], side).toEqual([true, false]);
    }
  });

  test("a capped leaderCommit is not called the leader's commit index", async ({ sandbox }) => {
    const player = new Player("scenario=figure-7", 1);
    const capped = () =>
      player.simulation.network.packets.find(
        ({ message }) =>
          message.type === "AppendEntries" && message.leaderCommit < player.simulation.leader!.commitIndex,
      );
    while (!capped() && !player.isAtLastScene) player.step();
    const seen = await openFile(sandbox, player.link);
    await seen.page
      .getByRole("button", { name: packetName(capped()!) })
      .last()
      .click();
    expect(await seen.page.getByRole("row", { name: "leaderCommit" }).innerText()).toContain(
      "can be below the leader's commit index",
    );
  });

  test("a crashed node refuses a client, and a blank command is not sent", async ({ sandbox }) => {
    const seen = await openFile(sandbox, led(3).link);
    await seen.press("Crash B");
    await seen.page.getByLabel("Receiver").selectOption("to B");
    await seen.send("SET x=5");
    expect.soft(await seen.page.locator(".client").textContent()).toContain("is refused");
    await seen.send("  ");
    expect(await seen.page.innerText("#reply")).toContain("Type a command first");
  });

  test("at 1280 x 800, a message's buttons and the alarm of a lost write are in sight", async ({
    sandbox,
  }) => {
    const player = led(5);
    player.choose({ type: "send", node: "", command: "SET color=blue" });
    const seen = await openFile(sandbox, player.link, { viewport: { width: 1280, height: 800 } });
    await seen.page.locator(".disc .id").first().click();
    await seen.page.locator(".packet").last().dispatchEvent("pointerdown");
    expect.soft(await obscured(seen, ".editor button")).toEqual([]);
    await show(seen, [...scenesOf("figure-8-without-rule")].at(-1)!);
    expect.soft(await obscured(seen, ".alarm")).toEqual([]);
  });

  test("on a phone, a tapped node's state opens above the play bar, and logs are legible", async ({
    sandbox,
  }) => {
    const seen = await openFile(sandbox, "seed=1", { viewport: { width: 360, height: 700 }, hasTouch: true });
    for (const player of [led(3), ...["write", "figure-7"].map((name) => [...scenesOf(name)].at(-1)!)]) {
      await show(seen, player);
      await seen.page.locator(".disc .id").first().tap();
      expect.soft(await obscured(seen, ".node-state, .play-bar button"), player.link).toEqual([]);
      const sizes = `[...document.querySelectorAll(".log :is(code, small)")].filter((one) => one.checkVisibility()).map((one) => parseFloat(getComputedStyle(one).fontSize))`;
      expect.soft(await seen.page.evaluate(`Math.min(...${sizes})`), player.link).toBeGreaterThanOrEqual(11);
    }
  });
});
