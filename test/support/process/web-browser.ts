import { writeSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { Browser, Page } from "playwright-core";
import { chromium } from "playwright-core";
import { findTool } from "./find-tool.ts";
import type { Sandbox } from "./sandbox.ts";

/** Chromium as it is installed on this machine; null where it is not. */
export const CHROMIUM = findTool("chromium", "google-chrome");
// Write to stderr directly, because vitest hides the output of skipped tests.
if (CHROMIUM === null) writeSync(2, "skipped: no chromium\n");

/** The browser's resolver rules: real host names do not resolve, and `*.test` resolves to this machine. */
const RULES = ["MAP *.test 127.0.0.1", "MAP * ~NOTFOUND", "EXCLUDE 127.0.0.1", "EXCLUDE localhost"];

const QUIET = [
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
  "--no-first-run",
  // Disable Chromium's prompt for local network access, because the node itself must reject such requests.
  "--disable-features=LocalNetworkAccessChecks",
];

/** Opens a real browser that can reach only this machine. Every name that ends in `.test` resolves to it. */
export async function openBrowser(sandbox: Sandbox): Promise<Browser> {
  const args = [`--host-resolver-rules=${RULES.join(",")}`, ...QUIET];
  const browser = await chromium.launch({ executablePath: CHROMIUM ?? "", args });
  sandbox.atEnd(() => browser.close());
  return browser;
}

/** A page of another site, served by this machine. */
export async function openSite(sandbox: Sandbox, browser: Browser, name = "evil.test"): Promise<Page> {
  const server = createServer((_, response) => {
    response.setHeader("content-type", "text/html");
    response.end("<!doctype html><title>a site</title>");
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  sandbox.atEnd(() => {
    server.closeAllConnections();
    server.close();
  });
  const page = await browser.newPage();
  await page.goto(`http://${name}:${(server.address() as AddressInfo).port}/`);
  return page;
}

/**
 * Opens a page whose host name now resolves to this machine (DNS rebinding), so the browser treats the node at `url` as
 * same-origin.
 */
export async function openReboundSite(browser: Browser, url: string): Promise<Page> {
  const page = await browser.newPage();
  const site = `http://rebound.test:${new URL(url).port}/`;
  await page.route(`${site}start`, (route) =>
    route.fulfill({ contentType: "text/html", body: "<!doctype html><title>a site</title>" }),
  );
  await page.goto(`${site}start`);
  return page;
}
