import { expect } from "vitest";
import { createClient } from "../../../shared/client/client.ts";
import type { ClusterPage } from "./cluster-page.ts";

const KEYS = "Keys and values";

/** Creates and edits a key that expires. `url` is a node's URL. */
export async function editsExpiringKeys(seen: ClusterPage, url: string): Promise<void> {
  const client = createClient({ nodes: [url], timeoutMs: 60_000 });
  const box = (name: string) => seen.page.getByRole("textbox", { name });
  const save = async (outcome: string) => {
    await seen.press("Save");
    await seen.shows(outcome, KEYS);
  };
  await seen.tab("Keys");
  await seen.press("New key");
  await box("Key").fill("code");
  await box("Value").fill("4711");
  await box("Expires in").fill("300");
  await save("Not saved: the expiry needs a unit");
  await box("Expires in").fill("1h 30m");
  await save("Created code.");
  const { expiresAt } = (await client.get("code"))!;
  expect(Math.round((Number(expiresAt) - Date.now()) / 600_000)).toBe(9);
  await seen.shows(`expires ${expiresAt!.getDate()} `, KEYS);

  await seen.press("Edit code");
  await seen.shows("Saving keeps this expiry time.", KEYS);
  await box("Value").fill('"'.repeat(750_001));
  await save("the limit is 750,000 for an expiring key");
  await box("Value").fill('"'.repeat(750_000));
  await save("Saved code.");
  const saved = (await client.get("code"))!;
  expect([saved.value.length, saved.expiresAt]).toEqual([750_000, expiresAt]);

  await client.update("code", () => "short");
  await seen.shows("short", KEYS);
  await seen.press("Edit code");
  await box("Value").fill("late");
  await client.delete("code");
  await seen.shows("The key was deleted after", KEYS);
  await seen.press("Read it again");
  await seen.shows("The key no longer has an expiry time, so saving stores it permanently.", KEYS);
  await seen.press("Cancel");

  await client.put("code", "4711");
  const expiry = async () => (await client.get("code"))!.expiresAt;
  for (const hours of [1, 2]) {
    await seen.press("Edit code");
    await box("Expires in").fill(`${hours}h`);
    await save("Saved code.");
    expect(Math.round((Number(await expiry()) - Date.now()) / 3_600_000)).toBe(hours);
  }
  await seen.press("Edit code");
  await seen.page.getByRole("checkbox", { name: "Remove the expiry" }).check();
  await seen.tab("Cluster");
  await seen.tab("Keys");
  await save("Saved code.");
  expect([await expiry(), (await client.get("code"))!.text()]).toEqual([undefined, "4711"]);
}

/** Edits unusual keys and values in the Keys tab. Used for both hosts. `url` is a node's URL. */
export async function editsEveryKind(seen: ClusterPage, url: string): Promise<void> {
  const client = createClient({ nodes: [url], timeoutMs: 60_000 });
  const { page } = seen;
  const box = page.getByRole("textbox", { name: "Value" });
  const save = async (outcome: string) => {
    await seen.press("Save");
    await seen.shows(outcome, KEYS);
  };
  await seen.tab("Keys");

  const large = '"é\\'.repeat(262_143);
  for (const [key, value, shown, expected] of [
    ["windows", "\ufeffa\r\nb\r\n", "a\nb\n", "\ufeff!a\r\nb\r\n"],
    ["mixed", "a\r\nb\n\0\u202e\\n", "a\\r\nb\n\\u0000\\u202e\\\\n", "!a\r\nb\n\0\u202e\\n"],
    ["large ?#%", large, large, `!${large}`],
  ] as const) {
    const path = `${url}/v1/kv/${encodeURIComponent(key)}`;
    await fetch(`${path}?flags=7&timeout=60s`, { method: "PUT", body: value });
    await seen.press(`Edit ${key}`);
    expect((await box.inputValue()) === shown, key).toBe(true);
    await box.press("!");
    await save(`Saved ${key}.`);
    const saved = await client.get(key);
    expect([Buffer.from(expected).equals(saved!.value), saved!.flags], key).toEqual([true, 7]);
  }
  await seen.press("Edit large");
  await box.focus();
  await page.keyboard.insertText("more");
  await save("Not saved: the value is 1,048,577 bytes");
  await seen.press("Cancel");

  await client.put("picture", Uint8Array.of(0xff, 0xd8));
  await seen.press("Edit picture");
  await seen.shows("cannot be edited here", KEYS);
  expect(await page.getByRole("button", { name: "Save" }).count()).toBe(0);
  expect(await seen.delete("accept")).toBe("Delete picture? This cannot be undone.");
  await seen.shows("Deleted picture.", KEYS);
  expect(await client.get("picture")).toBeNull();

  for (const [key, outcome] of [
    ["", "Enter a name for the key."],
    ["windows", "Not saved: this key already exists."],
    ["..", "Created ..."],
  ] as const) {
    await seen.press("New key");
    await page.getByRole("textbox", { name: "Key" }).fill(key);
    await box.fill("dots");
    await save(outcome);
  }
  await seen.press("Edit ..");
  expect(await page.getByLabel("Value of ..").inputValue()).toBe("dots");

  await client.put("two\nlines/\u202ekey", "\u001b[31m");
  await page.getByRole("link", { name: "two\\nlines/" }).click();
  await seen.shows("\\u202ekey\\u001b[31m", KEYS);
  await seen.press("New key");
  await page.getByRole("textbox", { name: "Key" }).press("End");
  await page.keyboard.type("second");
  await save("Created two\\nlines/second.");
  expect(await client.get("two\nlines/second")).not.toBeNull();
  await page.getByRole("link", { name: "All keys" }).click();
  await page.locator("p", { hasText: "Created two" }).getByRole("button", { name: "Dismiss" }).click();
  await page.getByText("Created two").waitFor({ state: "detached" });
  await fetch(`${url}/v1/session/create`, { method: "PUT", body: "{}" });
  await seen.shows("never (no TTL)", "Sessions");

  await client.command("SET colour=\u001b[31m\u202e");
  await seen.shows("\\u001b[31m\\u202e", KEYS);
  expect(await page.innerHTML("main")).not.toMatch(/[\p{Cc}\u202e\ufeff]/u);
  await seen.tab("Cluster");
  await seen.shows("\\u001b[31m\\u202e", "Node A");
  await seen.send("GET colour");
  await seen.shows('The value is "\\u001b[31m\\u202e".');
  expect(await page.innerHTML("main")).not.toMatch(/[\p{Cc}\u202e\ufeff]/u);
}
