import { readFileSync } from "node:fs";
import type { Browser, Route } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { ClusterPage, startCluster } from "../../support/process/cluster-page.ts";
import { Sandbox } from "../../support/process/sandbox.ts";
import { CHROMIUM, openBrowser } from "../../support/process/web-browser.ts";
import { POLLING, until } from "../../support/until.ts";

const HEALTHY = "Healthy: can survive the loss of one node.";

/** The tests share one cluster of `npm start`. Each gets it healed, in a new page that node A serves. */
describe.skipIf(CHROMIUM === null)("the page says only what it has seen", () => {
  let sandbox: Sandbox;
  let browser: Browser;
  let urls: string[];
  let seen: ClusterPage;
  let leader: string;
  let follower: string;

  const urlOf = (id: string) => urls["ABC".indexOf(id)]!;
  const chaos = (id: string, action: string, through = id) =>
    fetch(`${urlOf(through)}/${id}/chaos/${action}`, { method: "POST" });
  const lane = (name: string) => seen.page.getByRole("list", { name: `History of ${name}`, exact: true });
  const bars = (name: string) => lane(name).getByRole("listitem").allTextContents();
  const lastBarSeconds = async (name: string) => {
    const style = await lane(name).locator("li:last-child").getAttribute("style");
    return 0.6 * Number(/width: ([\d.]+)%/.exec(style!)![1]);
  };
  const story = () => seen.region("What happened").innerText();
  /** Lets time pass, where a duration is what the page must show. */
  const pass = (ms: number) => seen.page.waitForTimeout(ms);

  beforeAll(async () => {
    sandbox = new Sandbox();
    [{ urls }, browser] = await Promise.all([startCluster(sandbox), openBrowser(sandbox)]);
  });
  afterAll(() => sandbox.dispose());

  beforeEach(async () => {
    for (const id of "ABC")
      await until(`${id} is up and connected`, async () => {
        for (const through of "ABC") await chaos(id, "start", through).catch(() => undefined);
        return (await fetch(`${urlOf(id)}/v1/observe`)).ok && (await chaos(id, "reconnect")).ok;
      });
    seen = await ClusterPage.open(browser, urls[0]!);
    await seen.shows(HEALTHY);
    leader = await seen.leader();
    follower = leader === "C" ? "B" : "C";
  });
  afterEach(async () => {
    await seen.page.close();
    expect(seen.errors).toEqual([]);
  });

  test("while the browser is offline, the nodes are not seen rather than down", async () => {
    await seen.page.context().setOffline(true);
    await seen.shows("No nodes are responding.");
    await pass(2500);
    const offline = await seen.page.innerText("main");
    await seen.page.context().setOffline(false);
    await seen.shows(HEALTHY);
    for (const name of ["Cluster", ..."ABC"]) {
      expect((await bars(name)).slice(1), name).toContain("Not seen");
      expect((await bars(name)).join()).not.toMatch(/Down|No leader for \d+(\.\d)? s/);
    }
    expect(offline).toContain("or this browser has lost its connection");
    expect(offline).not.toMatch(/Down|no leader for/);
    expect(await story()).not.toMatch(/stops responding|responds again/);
  });

  test("a crash while the tab is hidden gets no time, and its failover no duration", async () => {
    await seen.page.evaluate(
      `Object.defineProperty(document, "hidden", { value: true, configurable: true }); 0`,
    );
    await pass(2500);
    await chaos(leader, "stop");
    await until("there is a new leader", async () => {
      const status = await (await fetch(`${urlOf(follower)}/status`)).json();
      return status.leader !== null && status.leader !== leader;
    });
    await seen.page.evaluate("delete document.hidden");
    await seen.leader(leader);
    await seen.tells(`${leader} crashes.`);
    const crash = seen.region("What happened").getByRole("listitem").filter({ hasText: "crashes." });
    expect(await crash.locator("time").innerText()).toBe("not seen");
    expect(await story()).not.toContain("The failover took");
    expect((await bars(leader)).slice(-2)).toEqual(["Not seen", "Down"]);
  });

  test.skipIf(process.platform !== "linux")("a paused node is down for as long as it is paused", async () => {
    const pid = sandbox.descendants
      .pids()
      .find((one) => readFileSync(`/proc/${one}/cmdline`, "utf8").includes(`--id\0${follower}\0`))!;
    process.kill(pid, "SIGSTOP");
    try {
      await pass(14_000);
      expect((await bars(follower)).at(-1)).toBe("Down");
      expect(await lastBarSeconds(follower)).toBeGreaterThan(13);
    } finally {
      process.kill(pid, "SIGCONT");
    }
    await seen.tells(new RegExp(`${follower} responds again.*${follower} stops responding`));
  });

  test("a slow first response does not move a node's events", async () => {
    const times = async () => {
      await seen.shows(HEALTHY);
      await seen.tells("wins term");
      return await seen.region("What happened").getByRole("listitem").allInnerTexts();
    };
    const before = await times();
    const delay = async (route: Route) => {
      const response = await route.fetch();
      await pass(1200);
      await route.fulfill({ response });
    };
    await seen.page.route(`${urlOf(leader)}/v1/observe?run=&*`, delay, { times: 1 });
    await seen.page.reload();
    const victory = (texts: string[]) => texts.find((text) => text.includes("wins term"))!.slice(0, 11);
    expect(victory(await times())).toBe(victory(before));
  });

  test("Try a partition says why the leader has no uncommitted entry", async () => {
    await seen.page.route("**/command?*", async (route) => {
      await seen.shows("Follower, cut off", `Node ${leader}`);
      await route.continue();
    });
    await seen.press("Try a partition");
    await seen.shows("did not acknowledge SET lost=1");
    expect(await seen.page.innerText("#reply")).toContain(
      "already stepped down, so it has no uncommitted entry",
    );
  });

  test("Try a partition is disabled while the other nodes could not elect a leader", async () => {
    await seen.press(`Crash ${follower}`);
    await seen.shows("crashed", `Node ${follower}`);
    const experiment = seen.page.locator(".experiment");
    expect(await experiment.innerText()).toContain("This needs a working majority besides the leader.");
    await experiment.getByRole("button").click({ force: true });
    expect(seen.requests.filter((url) => url.includes("/chaos/cut"))).toEqual([]);
  });

  test("when the page's own node is down, the page links to the others; Start shows that it works", async () => {
    await seen.press("Crash A");
    await seen.shows("crashed", "Node A");
    const header = seen.page.getByRole("banner");
    expect(await header.innerText()).toContain("Node A served this page. To reload, use");
    await header.getByRole("link", { name: new URL(urlOf("C")).host }).click();
    await seen.page.waitForURL(`${urlOf("C")}/ui`);
    await seen.shows("crashed", "Node A");
    expect(await header.innerText()).not.toContain("To reload");
    await seen.press("Start A");
    await seen.shows("Starting…", "Node A");
    await seen.shows(HEALTHY);
    expect(await seen.region("Node A").innerText()).not.toContain("Starting…");
  });

  test.each([
    ["CAS x 9 6", "x is unchanged: its value is not 9."],
    ["del absent", "absent is unchanged: it does not exist."],
    ["CAS x 5 6", "OK: node"],
    ["DEL x", "OK: node"],
  ])("the reply to %s is: %s", async (command, reply) => {
    await fetch(`${urlOf(leader)}/v1/kv/x`, { method: "PUT", body: "5" });
    await seen.send(command);
    await seen.shows(`committed ${command} at index`);
    expect((await seen.page.innerText("#reply")).slice(0, reply.length)).toBe(reply);
  });

  test("a bar of the last minute shows a whole label or none", async () => {
    await seen.press(`Cut off ${follower}`);
    await lane(follower).getByText("cut off").first().waitFor({ state: "attached" });
    await seen.press(`Crash ${follower}`);
    await lane(follower).getByText("Down").first().waitFor({ state: "attached" });
    const cutLabels = `{
      const bars = [...document.querySelectorAll(".lane li")];
      Array.from({ length: 110 }, (_, step) => 10 + 2 * step).flatMap((width) =>
        bars.filter((bar) => {
          bar.style.width = width + "px";
          return bar.scrollWidth > bar.clientWidth;
        }).map((bar) => width + " " + bar.textContent));
    }`;
    expect(await seen.page.evaluate(cutLabels)).toEqual([]);
  });

  test("the theme survives a reload", async () => {
    await seen.press("Dark");
    await seen.page.reload();
    await seen.shows(HEALTHY);
    expect(await seen.page.getAttribute("html", "class")).toContain("dark");
  });

  test("the status stays red when all nodes are down", async () => {
    for (const id of "CBA") await seen.press(`Crash ${id}`);
    await seen.shows("No nodes are responding.");
    await expect
      .poll(() => seen.page.locator(".margin.alarm").allInnerTexts(), POLLING)
      .toEqual([expect.stringMatching(/Writes are blocked.\s+All nodes are down./)]);
  });
});
