import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import { createClient } from "../../../shared/client/client.ts";
import { ClusterPage, startCluster } from "../../support/process/cluster-page.ts";
import type { Sandbox } from "../../support/process/sandbox.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { CHROMIUM, openBrowser } from "../../support/process/web-browser.ts";

/** An editor of the key `motto`, with the unsaved text `mine`. */
async function openDraft(sandbox: Sandbox) {
  const [{ urls }, browser] = await Promise.all([startCluster(sandbox, 1), openBrowser(sandbox)]);
  const client = createClient({ nodes: urls });
  await client.put("motto", "old");
  const seen = await ClusterPage.open(browser, `${urls[0]}/#/keys?key=motto`);
  const box = seen.page.getByLabel("Value of motto");
  await box.fill("mine");
  const save = async (outcome: string) => {
    await seen.press("Save");
    await seen.shows(outcome);
  };
  return { client, seen, box, save, stored: async () => (await client.get("motto"))?.text() };
}

describe.skipIf(CHROMIUM === null)("an unsaved draft in the key editor", () => {
  test("an unsaved edit is kept if another client changes the key, and can be saved only after the key is reread", async ({
    sandbox,
  }) => {
    const { client, seen, box, save, stored } = await openDraft(sandbox);
    await box.fill("C:\\new\nline");
    await seen.tab("Cluster");
    await client.put("motto", "theirs".repeat(2000));
    await seen.tab("Keys");
    await seen.shows(/theirs.*The full value is 12,000 bytes/, "Stored now");
    for (const [value, shown] of [
      [`${"long ".repeat(4000)}end`, "long end"],
      [Uint8Array.of(0xff), "a binary value"],
      ["", "an empty value"],
      ["\0\r\n", "\\u0000"],
    ] as const) {
      await client.put("motto", value);
      await save("Not saved: the key has changed");
      await seen.press("Read it again");
      await seen.shows("Save to overwrite this", "Stored now");
      await seen.shows(shown, "Stored now");
    }
    await save("Saved motto.");
    expect(await stored()).toBe("C:\\new\nline");
    expect(seen.errors).toEqual([]);
  });

  test("an unsaved edit is kept when its key is deleted, and saving recreates the key", async ({
    sandbox,
  }) => {
    const { client, seen, save, stored } = await openDraft(sandbox);
    await client.delete("motto");
    await save("Not saved");
    await seen.press("Read it again");
    await seen.shows("Saving recreates it");
    await save("Saved motto.");
    expect(await stored()).toBe("mine");
  });

  test("an unsaved edit survives a failed read, a failed write and a declined page reload, until the user presses Cancel", async ({
    sandbox,
  }) => {
    const { seen, box, save } = await openDraft(sandbox);
    await seen.page.route(/whole/, (route) => route.abort());
    await seen.page.route("**/v1/kv", (route) => route.abort());
    await save("No response was received.");
    await seen.press("Edit motto");
    await seen.shows("Failed to load");
    const asked = seen.page.waitForEvent("dialog").then((dialog) => dialog.dismiss());
    await Promise.all([asked, seen.page.evaluate("location.reload()")]);
    expect(await box.inputValue()).toBe("mine");
    await seen.press("Cancel");
    await box.waitFor({ state: "detached" });
    await seen.page.unrouteAll();
    await seen.press("Edit motto");
    expect(await box.inputValue()).toBe("old");
  });

  test("text typed while a save is in progress is kept as an unsaved edit", async ({ sandbox }) => {
    const { seen, box, save, stored } = await openDraft(sandbox);
    await seen.page.route("**/v1/kv", (route) => box.fill("mine, and more").then(() => route.continue()));
    await save("Saved motto. Your later edits have not been saved.");
    expect([await stored(), await box.inputValue()]).toEqual(["mine", "mine, and more"]);
  });

  test("an unsaved edit is kept when the token changes, and the page adapts to the new permissions", async ({
    sandbox,
  }) => {
    const [admin, reader] = ["a".repeat(32), "r".repeat(32)];
    writeFileSync(join(sandbox.directory, "tokens"), `admin ${admin} all\nreader ${reader} read:app/\n`);
    const cluster = await sandbox.cluster("A", ["--token-file", "tokens"]);
    cluster.start();
    const [browser] = await Promise.all([openBrowser(sandbox), cluster.node("A").started()]);
    const { url } = cluster.node("A");
    const client = createClient({ nodes: [url], token: admin });
    for (const key of ["app/motto", "payroll"]) await client.command(`SET ${key}=1`);
    const seen = await ClusterPage.open(browser, url, { viewport: { width: 360, height: 700 } });
    const enter = async (token: string) => {
      await seen.page.getByLabel("Token").fill(token);
      await seen.press("Open");
    };
    await enter(reader);
    await seen.page.getByLabel("Command").fill("GET unsent");
    await seen.tab("Keys");
    await seen.page.getByRole("link", { name: "app/", exact: true }).click();
    await seen.press("Edit app/motto");
    await seen.page.getByLabel("Value of").fill("mine");
    await seen.press("Change token");
    await seen.press("Cancel");
    await seen.press("Save");
    await seen.shows("Not saved: Permission denied");
    expect(await seen.tooWide()).toEqual([]);

    await seen.press("Change token");
    await enter("wrong");
    await seen.shows("That token was rejected.");
    await enter(admin);
    await seen.press("Save");
    await seen.shows("Saved app/motto.");
    expect((await client.get("app/motto"))?.text()).toBe("mine");
    await seen.tab("Cluster");
    await seen.shows(/payroll.*PUT app/, "Node A");

    await seen.press("Change token");
    await enter(reader);
    await seen.shows("(hidden)", "Node A");
    expect(await seen.page.innerText("main")).not.toContain("payroll");
    expect(await seen.page.getByLabel("Command").inputValue()).toBe("GET unsent");
    await seen.tab("Keys");
    await seen.page.getByRole("link", { name: "All keys" }).click();
    await seen.page.getByRole("link", { name: "app/", exact: true }).waitFor();
    expect(await seen.page.innerText("main")).not.toContain("payroll");
    expect(seen.errors).toEqual([]);
  });
});
