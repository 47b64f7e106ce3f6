import { describe, expect } from "vitest";
import { createClient } from "../../../shared/client/client.ts";
import { ClusterPage, startCluster } from "../../support/process/cluster-page.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { CHROMIUM, openBrowser } from "../../support/process/web-browser.ts";

const PHONE = { viewport: { width: 360, height: 700 } };
const LONG = "W".repeat(70);

describe.skipIf(CHROMIUM === null)("the page on a phone", () => {
  test("both tabs list a lock's waiters beside the lock, in order, until each gets the lock", async ({
    sandbox,
  }) => {
    const [{ urls }, browser] = await Promise.all([startCluster(sandbox, 1), openBrowser(sandbox)]);
    const lock = (holder: string) => createClient({ nodes: urls }).lock(LONG, { holder, ttlMs: 60_000 });
    const seen = await ClusterPage.open(browser, urls[0]!, PHONE);
    const cells = async () => (await seen.region("Locks").getByRole("cell").allInnerTexts()).slice(0, 3);
    const first = await lock("first");
    const second = lock("second");
    await seen.shows("second", "Locks");
    const third = lock(`<hr>${LONG}`);
    for (const tab of ["Cluster", "Keys"]) {
      await seen.tab(tab);
      await expect.poll(cells, { timeout: 10_000 }).toEqual([LONG, "first", `second\n<hr>${LONG}`]);
      expect(await seen.tooWide()).toEqual([]);
    }

    await first.release();
    await expect.poll(cells, { timeout: 10_000 }).toEqual([LONG, "second", `<hr>${LONG}`]);
    await (await second).release();
    await seen.region("Locks").filter({ hasNotText: "Waiters" }).waitFor();
    await (await third).release();
    expect(seen.errors).toEqual([]);
  });

  test("both tabs and the editors fit a phone's screen, even with long keys and values", async ({
    sandbox,
  }) => {
    const [{ urls }, browser] = await Promise.all([startCluster(sandbox), openBrowser(sandbox)]);
    const client = createClient({ nodes: urls });
    const key = `${LONG}/${LONG}`;
    await using _lock = await createClient({ nodes: urls }).lock(key, { holder: LONG, ttlMs: 60_000 });
    const seen = await ClusterPage.open(browser, urls[0]!, PHONE);
    const fits = async (text: string, region?: string) => {
      await seen.shows(text, region);
      expect.soft(await seen.tooWide(), text).toEqual([]);
    };
    await seen.leader();
    await seen.page.getByText("For operators").click();
    await seen.send(`SET ${key}=${LONG}`);
    await fits("committed SET");
    await seen.send(`GET ${key}`);
    await fits("The value is");
    await seen.tab("Keys");
    await seen.page.getByRole("link", { name: `${LONG}/`, exact: true }).click();
    await seen.press(`Edit ${key}`);
    await seen.page.getByLabel("Value of").fill(LONG);
    await client.put(key, LONG.repeat(3));
    for (const region of ["Locks", "Sessions", "Stored now"]) await fits(LONG, region);
    await seen.press("New key");
    await seen.page.getByRole("textbox", { name: "Key" }).fill(`${key}2`);
    await fits("Use slashes to organize keys");
    await seen.press("Save");
    await fits("Created");
  });

  test("the settings are in the footer, and keep their values when the phone is turned", async ({
    sandbox,
  }) => {
    const [{ urls }, browser] = await Promise.all([startCluster(sandbox, 1), openBrowser(sandbox)]);
    const seen = await ClusterPage.open(browser, urls[0]!, PHONE);
    const header = seen.page.getByRole("banner");
    expect((await header.boundingBox())!.height).toBeLessThan(40);
    await seen.page.getByRole("contentinfo").getByRole("button", { name: "Dark" }).click();
    await seen.page.setViewportSize({ width: 700, height: 360 });
    await header.getByRole("button", { name: "Light" }).waitFor();
  });

  test("a node with a long id fits a phone's screen", async ({ sandbox }) => {
    const [port] = await sandbox.ports(1);
    const words = [
      "node",
      "--id",
      "production-eu-central-1a-node-01",
      "--host",
      "127.0.0.1",
      "--port",
      String(port),
    ];
    const running = sandbox.raftLite("node", words, { env: { ...process.env, RAFT_CHAOS: "1" } });
    const [browser] = await Promise.all([openBrowser(sandbox), running.line(/Started/)]);
    const seen = await ClusterPage.open(browser, `http://127.0.0.1:${port}`, PHONE);
    await seen.shows("is the only voter");
    expect(await seen.tooWide()).toEqual([]);
  });
});
