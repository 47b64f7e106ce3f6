import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import { axeFindings } from "../../support/process/axe-findings.ts";
import { ClusterPage, SIZES, startCluster } from "../../support/process/cluster-page.ts";
import { call } from "../../support/process/http.ts";
import { crashes, keptToItself, partition, writesAndEdits } from "../../support/process/page-script.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { CHROMIUM, openBrowser } from "../../support/process/web-browser.ts";
import { until } from "../../support/until.ts";

describe.skipIf(CHROMIUM === null)("the page", () => {
  test("under `npm start`, the page shows writes, a partition and crashes", async ({ sandbox }) => {
    const [{ running, urls }, browser] = await Promise.all([startCluster(sandbox), openBrowser(sandbox)]);
    const seen = await ClusterPage.open(browser, urls[0]!);
    await writesAndEdits(seen, urls[0]!);
    await partition(seen, sandbox, urls[0]!);
    await crashes(seen);
    keptToItself(seen, urls);
    running.signal("SIGINT");
    expect(await running.ended()).toMatchObject({ code: 0 });
  });

  test("the Simulator link works after the page's own node has crashed, and after all nodes have", async ({
    sandbox,
  }) => {
    const [{ running, urls }, browser] = await Promise.all([startCluster(sandbox), openBrowser(sandbox)]);
    const seen = await ClusterPage.open(browser, urls[0]!);
    const link = seen.page.getByRole("link", { name: "Simulator" });
    const visitSimulator = async () => {
      await link.click();
      await seen.shows("Lesson 1 of");
      await seen.page.getByRole("link", { name: "Cluster" }).click();
      await seen.page.getByRole("button", { name: "Start A" }).waitFor();
    };
    await seen.press("Crash A");
    await seen.shows("crashed", "Node A");
    await visitSimulator();
    for (const id of "BC") await seen.press(`Crash ${id}`);
    await seen.shows("No nodes are responding.");
    await visitSimulator();

    await seen.press("Start A");
    await seen.shows("No majority.");
    running.signal("SIGINT");
    await running.ended();
    await link.waitFor({ state: "detached" });
    expect(await seen.page.getByText("Simulator").getAttribute("aria-disabled")).toBe("true");
  });

  test("the status box turns amber and then red, and stays accessible in both themes", async ({
    sandbox,
  }) => {
    const [{ urls }, browser] = await Promise.all([startCluster(sandbox), openBrowser(sandbox)]);
    const seen = await ClusterPage.open(browser, urls[0]!);
    await seen.send("SET x=5");
    await seen.shows("committed SET x=5");
    for (const [id, title, color] of [
      ["C", "One more failure will block writes.", "rgb(255, 217, 138)"],
      ["B", "Writes are blocked.", "rgb(179, 38, 30)"],
    ] as const) {
      await seen.press(`Crash ${id}`);
      await seen.shows(title);
      // The old success disappears at once, although the leader steps down only later.
      if (id === "B") expect(await seen.page.innerText("main")).not.toContain("committed SET x=5");
      const box = `getComputedStyle(document.querySelector(".margin")).backgroundColor`;
      expect(await seen.page.evaluate(box)).toBe(color);
      for (const theme of ["Dark", "Light"]) {
        await seen.press(theme);
        expect(await axeFindings(seen), `${title} ${theme}`).toEqual([]);
      }
    }
    expect(await seen.page.innerText("main")).not.toContain("committed SET x=5");
  });

  test("after a crash of the leader, the last minute shows the old leader, the gap and the new one", async ({
    sandbox,
  }) => {
    const [{ urls }, browser] = await Promise.all([startCluster(sandbox), openBrowser(sandbox)]);
    const seen = await ClusterPage.open(browser, urls[0]!, { viewport: { width: 1366, height: 768 } });
    const old = await seen.leader();
    await seen.send("SET x=5");
    await seen.shows(/follows . · lag 0/);
    await seen.press(`Crash ${old}`);
    const next = await seen.leader(old);
    const lane = (name: string) => () =>
      seen.page.getByRole("list", { name: `History of ${name}`, exact: true }).textContent();
    const POLLING = { timeout: 10_000 };
    await expect.poll(lane(old), POLLING).toMatch(/Leader, term \d+Down$/);
    await expect
      .poll(lane(next), POLLING)
      .toMatch(/Follower, term \d+Candidate, term \d+.*Leader, term \d+$/);
    await expect.poll(lane("Cluster"), POLLING).toMatch(/Has a leaderNo leader for [\d.]+ m?sHas a leader$/);
    await seen.shows(urls["ABC".indexOf(old)]!.replace("http://", ""), `Node ${old}`);
    expect(await seen.outOfSight(".margin, .picture, .command, .node, .history")).toEqual([]);
    expect(seen.requests.filter((url) => !/\/(v1\/observe|command|chaos)|\/$/.test(url))).toEqual([]);

    await seen.press(`Crash ${next}`);
    await seen.shows("This needs a leader to cut off.");
    expect(await seen.page.locator(".picture").textContent()).toContain("No majority");
    await seen.tab("Keys");
    await seen.shows("The keys below may be stale");
  });

  test("the command field marks its example, and Send asks for a command while the field is empty", async ({
    sandbox,
  }) => {
    const [{ urls }, browser] = await Promise.all([startCluster(sandbox), openBrowser(sandbox)]);
    const seen = await ClusterPage.open(browser, urls[0]!);
    expect(await seen.page.getAttribute("#command", "placeholder")).toBe("e.g. SET x=5");
    await seen.press("Send");
    await seen.shows("Type a command first");
    expect(await seen.page.evaluate("document.activeElement.id")).toBe("command");
    await seen.send("SET x=5");
    await seen.shows("committed SET x=5");
    expect(await seen.page.innerText("#reply")).not.toContain("Type a command first");
  });

  test("the page fits three screen sizes, and shows diagram, logs and faults on a laptop without scrolling", async ({
    sandbox,
  }) => {
    const [{ urls }, browser] = await Promise.all([startCluster(sandbox), openBrowser(sandbox)]);
    const seen = await ClusterPage.open(browser, urls[0]!);
    await seen.send("SET x=5");
    await seen.press(`Cut off ${await seen.leader()}`);
    await seen.shows("side of the partition is a majority");
    await seen.region("What happened").locator(".badge").first().waitFor();
    for (const { name, viewport } of SIZES) {
      await seen.page.setViewportSize(viewport);
      expect(await seen.page.evaluate("document.documentElement.scrollWidth"), name).toBe(viewport.width);
      if (name === "laptop") expect(await seen.outOfSight(".picture, .node, .command")).toEqual([]);
      const box = async (selector: string) => (await seen.page.locator(selector).first().boundingBox())!;
      const [header, heading] = [await box("header"), await box("h1")];
      expect(heading.y - header.y - header.height, name).toBeGreaterThanOrEqual(16);
      expect((await box(".facts > div")).y - (await box(".node")).y, name).toBeGreaterThanOrEqual(7);
    }
  });

  test("the logs show whole entries with whole commands, and no keys stand between them and the operators' table", async ({
    sandbox,
  }) => {
    const [{ urls }, browser] = await Promise.all([startCluster(sandbox, 1), openBrowser(sandbox)]);
    const seen = await ClusterPage.open(browser, urls[0]!);
    for (let count = 0; count < 12; count++) {
      await seen.send(`SET app/color=${count}`);
      await seen.shows(`Commit ${count}`, "Node A");
    }
    expect(await seen.region("Keys and values").count()).toBe(0);
    expect(await seen.outOfSight(".operators, .story li:first-child")).toEqual([]);
    // An entry is cut if its command is shortened, or if it lies partly behind the node's facts or outside the box.
    const cut = `{
      const log = document.querySelector(".log");
      const edge = log.getBoundingClientRect().left + log.closest(".wide").scrollLeft;
      const entries = [...log.children].filter((one) => {
        const { left, right } = one.getBoundingClientRect();
        return (left < edge - 1 && right > edge + 1) || one.firstChild.scrollWidth > one.firstChild.clientWidth;
      });
      [...entries, ...(log.lastChild.getBoundingClientRect().right > innerWidth ? [log.lastChild] : [])].map((one) => one.title);
    }`;
    for (const { name, viewport } of SIZES) {
      await seen.page.setViewportSize(viewport);
      await expect.poll(() => seen.page.evaluate(cut), { message: name, timeout: 10_000 }).toEqual([]);
    }
  });

  test("the page does not mistake a suspended browser tab for a node failure", async ({ sandbox }) => {
    const [{ urls }, browser] = await Promise.all([startCluster(sandbox, 1), openBrowser(sandbox)]);
    const seen = await ClusterPage.open(browser, urls[0]!);
    await seen.leader();
    // The tab is busy for longer than the timeout of a poll that it has just sent.
    await seen.page.evaluate(`new Promise((resolve) => {
      const original = fetch;
      window.fetch = (...call) => {
        window.fetch = original;
        queueMicrotask(() => {
          const end = Date.now() + 2500;
          while (Date.now() < end);
          resolve();
        });
        return original(...call);
      };
    })`);
    // Simulate a laptop that is suspended while a write is in flight.
    await seen.page.clock.install();
    await seen.page.route("**/command?*", async (route) => {
      await seen.page.clock.fastForward(60_000);
      await route.continue();
    });
    await seen.send("SET x=5");
    await seen.shows("committed SET x=5");
    expect(await seen.region("What happened").innerText()).not.toMatch(/stops responding|responds again/);
  });

  test("the page warns that a cluster is nearly full, and then that it rejects writes", async ({
    sandbox,
  }) => {
    const cluster = await sandbox.cluster("ABC", ["--quota", "4MB"]);
    cluster.start();
    const [browser, { url }] = await Promise.all([openBrowser(sandbox), cluster.leader()]);
    const seen = await ClusterPage.open(browser, url);
    let key = 0;
    const put = async () =>
      (await call(`${url}/v1/kv/${key++}`, { method: "PUT", body: "v".repeat(100_000) })).status;
    while (key < 31) await put();
    await seen.shows("Writes are still accepted.", "Disk space");
    await seen.shows("A is nearly full", "Disk space");
    // Keep writing until the page shows the notice, because a leader transfers leadership if it is the only full node.
    const notice = seen.page.getByRole("region", { name: "Disk space" });
    await until(
      "the page says that writes are refused",
      async () =>
        (await put()) === 507 && (await notice.innerText()).includes("Storage is full. Writes are rejected;"),
    );
  });

  test("on a phone, the page asks for a token only once, and shows a node that the browser cannot reach directly", async ({
    sandbox,
  }) => {
    writeFileSync(join(sandbox.directory, "token"), "sesame");
    writeFileSync(join(sandbox.directory, "secret"), "of-the-nodes");
    const cluster = await sandbox.cluster("AB", ["--token-file", "token", "--secret-file", "secret"]);
    cluster.start();
    const browser = await openBrowser(sandbox);
    await cluster.node("A").started();
    const seen = await ClusterPage.open(browser, `${cluster.node("A").url}/ui`, {
      viewport: { width: 360, height: 700 },
    });
    await seen.page.route(`${cluster.node("B").url}/**`, (route) => route.abort());
    for (const [token, text] of [
      ["wrong", "That token was rejected."],
      ["sesame", " leads."],
    ] as const) {
      await seen.page.getByLabel("Token").fill(token);
      await seen.press("Open");
      await seen.shows(text);
    }
    await seen.page.reload();
    await seen.leader();
    await seen.send(`SET ${"long".repeat(100)}=1`);
    await seen.shows("Commit 0", "Node B");
    expect(await seen.page.evaluate("document.documentElement.scrollWidth")).toBe(360);
    expect(await seen.page.getByRole("button", { name: /Crash|Cut off|partition/ }).count()).toBe(0);
    const session = { method: "PUT", body: '{"TTL":"1h"}' };
    await call(`${cluster.node("A").url}/v1/session/create?token=sesame`, session);
    await seen.tab("Keys");
    await seen.shows("longlong", "Keys and values");
    await seen.shows("min from now", "Sessions");
    const refused = sandbox.raftLite("chaos", [
      "chaos",
      "cut",
      "B",
      "--url",
      cluster.node("A").url,
      "--token-file",
      "token",
    ]);
    expect(await refused.ended()).toMatchObject({ code: 1 });
    expect(refused.stderr).toMatch(
      /fault injection is disabled on \S+\. Start a Node process with RAFT_CHAOS=1/,
    );
  });
});

test("under `raft-lite start`, a partitioned node is still partitioned after an injected crash and restart", async ({
  sandbox,
}) => {
  const {
    running,
    urls: [url],
  } = await startCluster(sandbox, 1);
  const ask = async (path: string, init: RequestInit = {}) =>
    (await fetch(url + path, { method: "POST", ...init })).status;
  expect(await ask("/chaos/stop", { headers: { origin: "http://other.test" } })).toBe(403);
  expect(await ask("/chaos/stop", { method: "GET" })).toBe(405);
  expect(await ask("/Z/chaos/stop")).toBe(409);
  expect(await ask("/chaos/cut")).toBe(200);
  expect(await ask("/A/chaos/crash")).toBe(200);
  await until("it has started again", () => running.count(/Started on port/) === 2);
  expect(await (await fetch(`${url}/v1/observe`)).json()).toMatchObject({
    observed: { isCutOff: true, starts: 2 },
  });
});

test("a manually started node with RAFT_CHAOS=1 can be partitioned from its peers, but allows no other injected fault", async ({
  sandbox,
}) => {
  const [port] = await sandbox.ports(1);
  const words = ["node", "--id", "A", "--host", "127.0.0.1", "--port", String(port)];
  const running = sandbox.raftLite("A", words, { env: { ...process.env, RAFT_CHAOS: "1" } });
  await running.line(/Started/);
  const ask = async (path: string) =>
    (await fetch(`http://127.0.0.1:${port}${path}`, { method: "POST", body: "{}" })).json();
  expect(await ask("/chaos/stop")).toMatchObject({ code: "chaos-refused" });
  expect(await ask("/chaos/cut")).toEqual({ ok: true });
  await running.line("[Node A] Cut off from the other nodes");
  for (const path of ["/raft", "/requestVote"]) expect(await ask(path)).toMatchObject({ code: "cut-off" });
});
