import type { Browser, BrowserContextOptions, Locator, Page } from "playwright-core";
import { until } from "../until.ts";
import type { Running } from "./running.ts";
import type { Sandbox } from "./sandbox.ts";

/** `raft-lite start` on free ports. Resolves when all nodes are healthy. */
export async function startCluster(
  sandbox: Sandbox,
  nodes = 3,
): Promise<{ running: Running; urls: string[] }> {
  const ports = await sandbox.ports(nodes);
  const running = sandbox.raftLite("start", ["start", "--nodes", String(nodes), "--port", String(ports[0])]);
  const urls = ports.map((port) => `http://127.0.0.1:${port}`);
  for (const url of urls) await until(`${url} is healthy`, async () => (await fetch(`${url}/health`)).ok);
  return { running, urls };
}

export const SIZES = [
  { name: "laptop", viewport: { width: 1366, height: 650 } },
  { name: "tablet", viewport: { width: 820, height: 1100 } },
  { name: "phone", viewport: { width: 360, height: 700 } },
];

/** Drives a cluster's page in a browser, finding elements by their accessible names. */
export class ClusterPage {
  readonly page: Page;
  /** The URLs that the page has requested. */
  readonly requests: string[] = [];
  readonly errors: Error[] = [];

  private constructor(page: Page) {
    this.page = page;
    page.on("request", (request) => this.requests.push(request.url()));
    page.on("pageerror", (error) => this.errors.push(error));
  }

  static async open(
    browser: Browser,
    url: string,
    options: BrowserContextOptions = {},
  ): Promise<ClusterPage> {
    // Disable animations: without a GPU they take processor time from the nodes.
    const opened = new ClusterPage(await browser.newPage({ reducedMotion: "reduce", ...options }));
    await opened.page.goto(url);
    return opened;
  }

  region(name: string | RegExp): Locator {
    return this.page.getByRole("region", { name });
  }

  /** Waits until the text is in a region, or anywhere. */
  async shows(hasText: string | RegExp, region?: string): Promise<void> {
    const place = region === undefined ? this.page.getByRole("main") : this.region(region);
    await place
      .filter({ hasText })
      .waitFor()
      .catch(async () => {
        throw new Error(
          `${hasText} is not in ${region ?? "the page"}:\n${await this.page.innerText("body")}`,
        );
      });
  }

  /** Waits until the text appears in the list "What happened", loading earlier items as needed. */
  async tells(hasText: string | RegExp): Promise<void> {
    const earlier = this.page.getByRole("button", { name: "Earlier" });
    await until(`the page tells ${hasText}`, async () => {
      if (await this.region("What happened").filter({ hasText }).isVisible()) return true;
      if (await earlier.isVisible()) await earlier.click();
      return false;
    });
  }

  /** The texts of those elements that need scrolling, or lie behind the simulator's bar. */
  outOfSight(selector: string): Promise<string[]> {
    return this.page.evaluate(`{
      scrollTo(0, 0);
      const bottom = Math.min(innerHeight, document.querySelector(".play-bar")?.getBoundingClientRect().top ?? innerHeight);
      const all = [...document.querySelectorAll(${JSON.stringify(selector)})];
      if (all.length === 0) throw new Error("there is no such element");
      all.filter((one) => one.getBoundingClientRect().bottom > bottom).map((one) => one.innerText);
    }`);
  }

  /** The elements that reach beyond the window's sides. The entries of a log may, because they scroll. */
  tooWide(): Promise<string[]> {
    return this.page.evaluate(`{
      const { clientWidth, scrollWidth } = document.documentElement;
      const found = [...document.querySelectorAll("body *:not(.rows, .node, .node > p, .log, .log *, svg :not(text))")].filter((one) => {
        const { left, right } = one.getBoundingClientRect();
        return one.checkVisibility({ visibilityProperty: true }) && (left < -1 || right > clientWidth + 1);
      });
      [...(scrollWidth > clientWidth ? ["the page"] : []), ...found.map((one) => one.outerHTML.slice(0, 100))];
    }`);
  }

  press(name: string): Promise<void> {
    return this.page.getByRole("button", { name }).click();
  }

  tab(name: string): Promise<void> {
    return this.page.getByRole("tab", { name }).click();
  }

  /** Presses Delete, and answers the browser's question. Returns the question. */
  async delete(answer: "accept" | "dismiss"): Promise<string> {
    const pressed = this.press("Delete");
    const dialog = await this.page.waitForEvent("dialog");
    await dialog[answer]();
    await pressed;
    return dialog.message();
  }

  async send(command: string): Promise<void> {
    await this.page.getByRole("textbox", { name: "Command" }).fill(command);
    await this.press("Send");
  }

  /** Waits for a leader other than `old`. */
  leader(old = ""): Promise<string> {
    return until("the page shows a leader", async () => {
      const id = /^Node (\w+) leads/.exec(await this.page.innerText("h1"))?.[1];
      return id !== old && id;
    });
  }
}
