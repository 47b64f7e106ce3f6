import { writeSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { Browser, Page } from "playwright-core";
import { chromium } from "playwright-core";
import { findTool } from "./find-tool.ts";
import type { Sandbox } from "./sandbox.ts";

/** Chromium as it is installed on this machine; null where it is not. */
export const CHROMIUM = findTool("chromium", "google-chrome");
// vitest keeps what is printed by tests that were skipped to itself.
if (CHROMIUM === null) writeSync(2, "skipped: no chromium\n");

/** Every name of a machine that exists is unknown to the browser; these lead to this machine. */
const RULES = ["MAP *.test 127.0.0.1", "MAP * ~NOTFOUND", "EXCLUDE 127.0.0.1", "EXCLUDE localhost"];

const QUIET = [
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
  "--no-first-run",
  // It would ask a person whether a page may reach this machine: the node must refuse by itself.
  "--disable-features=LocalNetworkAccessChecks",
];

/** A real browser that reaches nothing but this machine. Under every name that ends in `.test` it finds this machine. */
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
 * The page of a site that has then let its name point to this machine (DNS rebinding): for the browser, the node at
 * `url` is of the page's own origin.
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
