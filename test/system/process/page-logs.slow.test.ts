import { describe, expect } from "vitest";
import { createClient } from "../../../shared/client/client.ts";
import { ClusterPage, SIZES, startCluster } from "../../support/process/cluster-page.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { CHROMIUM, openBrowser } from "../../support/process/web-browser.ts";

describe.skipIf(CHROMIUM === null)("the logs of the web UI", () => {
  test("the row of a node that is cut off says how far the node is behind, at every screen size", async ({
    sandbox,
  }) => {
    const [{ urls }, browser] = await Promise.all([startCluster(sandbox), openBrowser(sandbox)]);
    const seen = await ClusterPage.open(browser, urls[0]!);
    const id = (await seen.leader()) === "C" ? "B" : "C";
    const client = createClient({ nodes: urls.filter((_, at) => "ABC"[at] !== id) });
    let count = 0;
    const writeUpTo = async (end: number) => {
      while (count < end) await client.put("x", String(count++));
    };
    await writeUpTo(50);
    await seen.shows("Commit 49", `Node ${id}`);
    await seen.press(`Cut off ${id}`);
    await seen.shows("cut off", `Node ${id}`);
    const isInSight = `{
      const note = document.querySelector(".behind");
      scrollBy(0, note.getBoundingClientRect().top - innerHeight / 2);
      const { left, right, top, height } = note.getBoundingClientRect();
      const newest = Math.max(...[...document.querySelectorAll(".log li")].map((one) => one.getBoundingClientRect().right));
      newest < innerWidth && right <= newest + 1 && document.elementFromPoint(left + 2, top + height / 2) === note;
    }`;
    for (const behind of [1, 8, 60]) {
      await writeUpTo(50 + behind);
      await seen.shows(behind === 1 ? "1 entry behind" : `${behind} entries behind`, `Node ${id}`);
      for (const { name, viewport } of SIZES) {
        await seen.page.setViewportSize(viewport);
        await expect.poll(() => seen.page.evaluate(isInSight), { message: name, timeout: 10_000 }).toBe(true);
      }
    }
    await seen.press(`Reconnect ${id}`);
    await seen.page.locator(".behind").waitFor({ state: "detached" });
  });

  test("the logs follow the newest entry when the window is resized, unless the user has scrolled back", async ({
    sandbox,
  }) => {
    const [{ urls }, browser] = await Promise.all([startCluster(sandbox, 1), openBrowser(sandbox)]);
    const client = createClient({ nodes: urls });
    for (let count = 0; count < 30; count++) await client.put("x", String(count));
    const seen = await ClusterPage.open(browser, urls[0]!);
    await seen.shows("Commit 29", "Node A");
    const onLogs = (code: string) =>
      seen.page.evaluate(`{ const box = document.querySelector(".wide"); ${code} }`);
    const pixelsFromEnd = () => onLogs("box.scrollWidth - box.clientWidth - box.scrollLeft");

    // Scroll events arrive a frame late. Moving by a pixel in every frame makes one arrive just after each resize.
    await onLogs(`const move = (by) => {
      box.scrollBy(by, 0);
      window.nextMove = requestAnimationFrame(() => move(-by));
    };
    move(-1);`);
    for (const { name, viewport } of SIZES) {
      await seen.page.setViewportSize(viewport);
      await expect.poll(pixelsFromEnd, { message: name, timeout: 10_000 }).toBeLessThan(5);
    }
    await seen.page.evaluate("cancelAnimationFrame(nextMove)");

    await onLogs(`box.scrollTo(0, 0); new Promise((resolve) => requestAnimationFrame(resolve));`);
    await seen.page.setViewportSize(SIZES[0]!.viewport);
    await client.put("x", "30");
    await seen.shows("Commit 30", "Node A");
    expect(await onLogs("box.scrollLeft")).toBe(0);
  });

  test("an entry shows its lock or its whole key, and that the key expires", async ({ sandbox }) => {
    const [{ urls }, browser] = await Promise.all([startCluster(sandbox, 1), openBrowser(sandbox)]);
    const client = createClient({ nodes: urls });
    await using _lock = await client.lock("jobs/report");
    await client.put("code/ann", "4711", { expireInMs: 60_000 });
    const seen = await ClusterPage.open(browser, urls[0]!);
    await seen.shows(/LOCK jobs\/report.*PUT code\/ann.*term \d+ · expires/, "Node A");
    const cut = `[...document.querySelectorAll(".log :is(code, small)")].filter((one) => one.scrollWidth > one.clientWidth).length`;
    expect(await seen.page.evaluate(cut)).toBe(0);
  });
});
