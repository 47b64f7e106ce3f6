import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser } from "playwright-core";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import type { Client } from "../../../shared/client/client.ts";
import { createClient } from "../../../shared/client/client.ts";
import { ClusterPage, startCluster } from "../../support/process/cluster-page.ts";
import { Sandbox } from "../../support/process/sandbox.ts";
import { CHROMIUM, openBrowser } from "../../support/process/web-browser.ts";
import { POLLING, until } from "../../support/until.ts";

const KEYS = "Keys and values";

describe.skipIf(CHROMIUM === null)("what the Keys tab reports", () => {
  let sandbox: Sandbox;
  let browser: Browser;
  beforeAll(async () => {
    sandbox = new Sandbox();
    browser = await openBrowser(sandbox);
  });
  afterEach(async () => {
    for (const context of browser.contexts()) await context.close();
  });
  afterAll(() => sandbox.dispose());

  const box = (seen: ClusterPage, name: string) => seen.page.getByRole("textbox", { name });

  describe("on one node with tokens", () => {
    const [admin, reader] = ["a".repeat(32), "r".repeat(32)];
    const headers = { authorization: `Bearer ${admin}` };
    let url: string;
    let client: Client;
    beforeAll(async () => {
      writeFileSync(join(sandbox.directory, "tokens"), `admin ${admin} all\nreader ${reader} read:app/\n`);
      const cluster = await sandbox.cluster("A", ["--token-file", "tokens"]);
      cluster.start();
      await cluster.node("A").started();
      url = cluster.node("A").url;
      client = createClient({ nodes: [url], token: admin, timeoutMs: 60_000 });
      for (const key of ["app/motto", "app/other", "payroll/ann"]) await client.put(key, "stored");
    });

    async function enter(seen: ClusterPage, token: string): Promise<ClusterPage> {
      await seen.page.getByLabel("Token").fill(token);
      await seen.press("Open");
      return seen;
    }
    const open = async (query = "", token = admin) =>
      await enter(await ClusterPage.open(browser, `${url}/#/keys?${query}`), token);
    const names = (seen: ClusterPage, region: string) => () =>
      seen.region(region).locator("tbody a").allInnerTexts();
    const numbered = (prefix: string, count: number) =>
      Array.from({ length: count }, (_, at) => prefix + String(at).padStart(5, "0"));
    async function putAll(keys: readonly string[]): Promise<void> {
      for (let at = 0; at < keys.length; at += 4000) {
        const body = JSON.stringify({ ops: keys.slice(at, at + 4000).map((put) => ({ put, value: "v" })) });
        expect((await fetch(`${url}/v1/kv?timeout=60s`, { method: "POST", headers, body })).status).toBe(200);
      }
    }

    test("many locks are listed once and sorted, registrations have their own list, and an emptied page is left", async () => {
      const jobs = numbered("job/", 53);
      const locks: AsyncDisposable[] = await Promise.all(
        jobs.toReversed().map((name) => client.lock(name, { ttlMs: 600_000 })),
      );
      for (const number of [3, 1, 2]) locks.push(await client.register(`web/${number}`, `port ${number}`));
      const seen = await open();
      await expect.poll(names(seen, "Locks"), POLLING).toEqual(jobs.slice(0, 50));
      await seen.shows(/web\/1port 1.*web\/2port 2.*web\/3port 3/, "Registrations");
      await seen.press("Next locks");
      await expect.poll(names(seen, "Locks"), POLLING).toEqual(jobs.slice(50));
      for (const lock of locks.splice(0, 3)) await lock[Symbol.asyncDispose]();
      await expect.poll(names(seen, "Locks"), POLLING).toEqual(jobs.slice(0, 50));
      await Promise.all(locks.map((held) => held[Symbol.asyncDispose]()));
    });

    test("unsaved text is marked in the editor and in the list, and can be discarded", async () => {
      const seen = await open("key=app/motto");
      const value = box(seen, "Value of app/motto");
      const mark = seen.page.locator("form").getByText("unsaved");
      await value.fill("draft");
      await seen.press("Edit app/other");
      await seen.shows("motto unsaved edits", KEYS);
      await seen.press("Edit app/motto");
      await mark.waitFor();
      await value.fill("stored");
      await mark.waitFor({ state: "detached" });
      await value.fill("draft");
      await box(seen, "Expires in").fill("5 min");
      await seen.press("Discard");
      await expect.poll(() => value.inputValue(), POLLING).toBe("stored");
      await seen.press("Save");
      await seen.shows("Saved app/motto.", KEYS);
      const saved = (await client.get("app/motto"))!;
      expect([saved.text(), Math.round((Number(saved.expiresAt) - Date.now()) / 60_000)]).toEqual([
        "stored",
        5,
      ]);
      await seen.press("Edit app/other");
      await box(seen, "Value of app/other").waitFor();
      await seen.shows("Saved app/motto.", KEYS);
    });

    test("the search box keeps its text if the list is redrawn before the URL's change is handled", async () => {
      const seen = await open();
      await seen.shows("payroll/", KEYS);
      // A click redraws the list at once, as a response does that arrives between a keystroke and `hashchange`.
      await seen.press("New key");
      const text = await seen.page.evaluate(`(async () => {
        const box = document.querySelector("[type=search]");
        box.value = "pay";
        box.dispatchEvent(new Event("input"));
        document.querySelector(".keys .main").click();
        for (let step = 0; step < 10; step++) await null;
        return box.value;
      })()`);
      expect(text).toBe("pay");
      await seen.shows("payroll/ann", KEYS);
      await seen.page.getByRole("link", { name: "All keys" }).click();
      await expect.poll(() => seen.page.getByRole("searchbox").inputValue(), POLLING).toBe("");
    });

    test("a folder that the token may not read is not called empty", async () => {
      const seen = await open("folder=payroll/", reader);
      await seen.shows("This token may not read this folder.", KEYS);
      await seen.shows("No locks are held that this token may see.", "Locks");
      await seen.page.getByRole("searchbox").fill("ann");
      await seen.shows("No matching keys that this token may read.", KEYS);
      await seen.page.goto(`${url}/#/keys?folder=app/none/`);
      await seen.shows("This folder is empty.", KEYS);
    });

    test("a lock whose session has no TTL never expires", async () => {
      const created = await fetch(`${url}/v1/session/create`, {
        method: "PUT",
        headers,
        body: '{"Name":"bob"}',
      });
      await client.txn([{ verb: "lock", key: "forever", value: "", session: (await created.json()).ID }]);
      await (await open()).shows("foreverbobnever (no TTL)", "Locks");
    });

    test("a write that can never succeed is reported as not saved, with its reason and without advice to retry", async () => {
      const seen = await open("key=app/motto", reader);
      await box(seen, "Value").fill("mine");
      await seen.press("Save");
      await seen.shows(/app\/motto · Not saved: Permission denied: token reader may not write/, KEYS);
      await seen.press("Change token");
      await enter(seen, admin);
      await seen.press("New key");
      await box(seen, "Key").fill("k".repeat(513));
      await seen.press("Save");
      await seen.shows(/Not saved: the key is too large/, KEYS);
      expect(await seen.region(KEYS).innerText()).not.toContain("retry");
    });

    test("an expiry for a held lock needs a confirmation", async () => {
      await using _lock = await client.lock("report", { holder: "ann", ttlMs: 600_000 });
      const seen = await open("key=report");
      await box(seen, "Expires in").fill("1h");
      const asked: string[] = [];
      seen.page.on("dialog", (dialog) =>
        asked.push(dialog.message()) === 1 ? dialog.dismiss() : dialog.accept(),
      );
      await seen.press("Save");
      expect(asked).toEqual([expect.stringMatching(/expire in 1h.*held by ann.*will lose the lock/s)]);
      expect(seen.requests.filter((request) => request.endsWith("/v1/kv"))).toEqual([]);
      await seen.press("Save");
      await seen.shows("Saved report.", KEYS);
    });

    test("a narrower token sees neither the drafts nor the results of a wider one", async () => {
      const seen = await open("key=payroll/ann");
      await seen.press("Save");
      await seen.shows("Saved payroll/ann.", KEYS);
      await seen.press("New key");
      await box(seen, "Value").fill("new secret");
      await seen.press("Edit payroll/ann");
      await box(seen, "Value of").fill("secret");
      await seen.press("Change token");
      await enter(seen, reader);
      await seen.shows("This token may not read this key.", KEYS);
      expect(await seen.page.locator("textarea").count()).toBe(0);
      expect(await seen.region(KEYS).innerText()).not.toMatch(/ann|saved/i);
      await seen.press("New key");
      expect(await box(seen, "Value").inputValue()).toBe("");
    });

    test("the editor does not claim to delete a key that is gone", async () => {
      await client.put("gone", "soon");
      const seen = await open("key=gone");
      await box(seen, "Value").waitFor();
      await client.delete("gone");
      await seen.delete("accept");
      await seen.shows("gone · Not deleted: the key has changed or was deleted", KEYS);
    });

    test("Shift+Enter in the name does not create the key, and an ambiguous expiry is refused", async () => {
      const seen = await open("key=");
      await box(seen, "Key").fill("early");
      await box(seen, "Key").press("Shift+Enter");
      await box(seen, "Expires in").fill("1 5m");
      await box(seen, "Expires in").press("Enter");
      await seen.shows("Not saved: the expiry needs a unit", KEYS);
      expect(await client.get("early")).toBeNull();
    });

    test("a search ignores surrounding spaces, and finds a backslash as it is stored or shown", async () => {
      await putAll(["C:\\new", "two\nlines"]);
      const seen = await open();
      for (const [typed, shown] of [
        [" ann ", "payroll/ann"],
        ["C:\\\\new", "C:\\\\new"],
        ["o\\nl", "two\\nlines"],
        ["c:\\new", "C:\\\\new"],
      ] as const) {
        await seen.page.getByRole("searchbox").fill(typed);
        await expect.poll(names(seen, KEYS), POLLING).toEqual([shown]);
      }
    });

    test("a search offers no empty last page, and Previous works after a reload", async () => {
      const matches = numbered("match/", 100);
      await putAll([...matches, ...numbered("z/", 10_500)]);
      const seen = await open("search=match");
      await expect.poll(names(seen, KEYS), POLLING).toEqual(matches.slice(0, 50));
      await seen.press("Next page");
      await expect.poll(names(seen, KEYS), POLLING).toEqual(matches.slice(50));
      await seen.region(KEYS).filter({ hasNotText: "Loading" }).waitFor();
      expect(await seen.page.getByRole("button", { name: "Next page" }).isDisabled()).toBe(true);
      await seen.page.reload();
      await seen.press("Previous page");
      await expect.poll(names(seen, KEYS), POLLING).toEqual(matches.slice(0, 50));
    });
  });

  describe("on three nodes with a partition", () => {
    let urls: string[];
    let client: Client;
    const chaos = async (action: string, nodes: readonly string[]) => {
      for (const node of nodes)
        expect((await fetch(`${node}/chaos/${action}`, { method: "POST" })).ok).toBe(true);
    };
    beforeAll(async () => {
      const own = new Sandbox();
      sandbox.atEnd(() => own.dispose());
      ({ urls } = await startCluster(own));
      client = createClient({ nodes: urls, timeoutMs: 60_000 });
      await client.put("other", "old");
    });
    afterEach(() => chaos("reconnect", urls));

    /** Opens the key `motto`, types a value, and takes the majority away. */
    async function editsWithoutMajority(): Promise<ClusterPage> {
      await client.put("motto", "old");
      const seen = await ClusterPage.open(browser, `${urls[0]}/#/keys?key=motto`);
      await box(seen, "Value").fill("mine");
      await chaos("cut", urls);
      await seen.shows("Writes are blocked.");
      await until("no node leads", async () => {
        const states = await Promise.all(
          urls.map(async (url) => await (await fetch(`${url}/status`)).json()),
        );
        return states.every(({ leader }) => leader === null);
      });
      return seen;
    }

    test("a write that is cancelled too late is announced, and so is its result", async () => {
      const seen = await editsWithoutMajority();
      // Hold the request back, so that it cannot time out before the partition heals.
      const healed = Promise.withResolvers<void>();
      await seen.page.route("**/v1/kv", (route) => healed.promise.then(() => route.continue()));
      await seen.press("Save");
      await seen.press("Cancel");
      await box(seen, "Value").waitFor({ state: "detached" });
      await seen.shows(/motto · .*may still happen/, KEYS);
      await chaos("reconnect", urls);
      healed.resolve();
      await seen.shows("Saved motto.", KEYS);
      expect((await client.get("motto"))!.text()).toBe("mine");
    });

    test("a failed write is reported with its key while another key is open, and an unknown outcome outlasts a refusal", async () => {
      const seen = await editsWithoutMajority();
      await seen.page.route("**/v1/kv", (route) => route.abort(), { times: 1 });
      await seen.press("Save");
      await seen.shows("response was received", KEYS);
      await seen.press("Save");
      await seen.press("Edit other");
      await seen.shows(/motto · Not saved: a majority did not respond.*motto · Outcome unknown/, KEYS);
      await seen.press("Edit motto");
      expect(await box(seen, "Value of motto").inputValue()).toBe("mine");
    });

    test("through a tunnel to a node that is cut off, the keys come from the leader", async () => {
      const tunnel = await sandbox.proxy(Number(new URL(urls[0]!).port));
      const seen = await ClusterPage.open(browser, "about:blank");
      for (const url of urls) await seen.page.route(`${url}/**`, (route) => route.abort());
      await seen.page.goto(`${tunnel.url}/#/keys`);
      await seen.shows("otherold", KEYS);
      await chaos("cut", urls.slice(0, 1));
      await createClient({ nodes: urls.slice(1), timeoutMs: 60_000 }).put("other", "new");
      await seen.shows("othernew", KEYS);
    });
  });
});
