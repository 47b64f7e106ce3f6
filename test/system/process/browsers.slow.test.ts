import { describe, expect } from "vitest";
import { attack, fetchText } from "../../support/process/page-attacks.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { CHROMIUM, openBrowser, openReboundSite, openSite } from "../../support/process/web-browser.ts";
import { until } from "../../support/until.ts";

/** Tests cross-origin protection with a real browser that runs on the same machine as the cluster. */

describe.skipIf(CHROMIUM === null)("in Chromium", () => {
  test("cross-origin pages can neither write to nor read from a node unless their origin is allowed", async ({
    sandbox,
  }) => {
    const [port] = (await sandbox.ports(1)) as [number];
    const browser = await openBrowser(sandbox);
    const evil = await openSite(sandbox, browser);
    const neighbour = await openSite(sandbox, browser, "127.0.0.1");
    const node = sandbox.node({ id: "A", port, words: [] });
    node.start();
    await node.commandWithRetry("SET kept=5");
    const rebound = await openReboundSite(browser, node.url);
    const pages = [
      [evil, node.url, new URL(evil.url()).origin],
      [neighbour, node.url, new URL(neighbour.url()).origin],
      [rebound, new URL(rebound.url()).origin, "rebound.test"],
    ] as const;

    for (const [page, url, site] of pages) {
      expect(await attack(page, url), site).toEqual([]);
      await until("the log says it", () => node.lines.some((line) => line.includes(site)));
    }
    expect((await node.status()).log.map(({ cmd }) => cmd)).toEqual(["SET kept=5"]);

    await node.stop();
    const origins = pages.slice(0, 2).map(([, , site]) => site);
    const open = sandbox.node({
      id: "A",
      port,
      words: ["--allow-origin", origins.join(","), "--host-name", "rebound.test"],
    });
    open.start();
    for (const [page, url, site] of pages) {
      await open.commandWithRetry("SET kept=5");
      await open.commandWithRetry("DEL stolen");
      expect(await attack(page, url), site).toContainEqual(expect.stringContaining('"state":"Leader"'));
      expect(await open.get("stolen")).toBe("1");
    }
  });

  test("a page served by one member can query the other members", async ({ sandbox }) => {
    const cluster = await sandbox.cluster("ABC");
    for (const node of cluster.nodes) node.start();
    await cluster.leader();
    const browser = await openBrowser(sandbox);
    const page = await browser.newPage();
    const [first, ...others] = cluster.nodes;
    // Test both host names, because users type localhost while the nodes know each other as 127.0.0.1.
    for (const host of ["localhost", "127.0.0.1"]) {
      await page.goto(`http://${host}:${first!.port}/status`);
      for (const { id, url } of others) {
        const put = { url: `${url}/v1/kv/from-${host}`, init: { method: "PUT", body: id } };
        expect(await page.evaluate(fetchText, put)).toBe("true");
        const status = await page.evaluate(fetchText, { url: `${url}/status`, init: {} });
        expect(JSON.parse(status)).toMatchObject({ node: id });
      }
    }
  });

  test("following a link from another site to a node works", async ({ sandbox }) => {
    const [port] = (await sandbox.ports(1)) as [number];
    const node = sandbox.node({ id: "A", port, words: [] });
    node.start();
    await node.commandWithRetry("SET kept=5");
    const page = await openSite(sandbox, await openBrowser(sandbox));
    await page.setContent(`<a href="${node.url}/status">the node</a>`);
    await page.click("a");
    await page.waitForURL(`${node.url}/status`);
    expect(await page.textContent("body")).toContain("SET kept=5");
  });
});
