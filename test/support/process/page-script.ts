import { expect } from "vitest";
import { createClient } from "../../../shared/client/client.ts";
import { RELEASE } from "../../../shared/release.ts";
import { until } from "../until.ts";
import type { ClusterPage } from "./cluster-page.ts";
import type { Sandbox } from "./sandbox.ts";

/** A student's steps on the page of node A, used for both hosts. `url` is the URL of node A. */

const KEYS = "Keys and values";

export async function writesAndEdits(seen: ClusterPage, url: string): Promise<void> {
  await seen.shows("Healthy: can survive the loss of one node.");
  // The hint must read as an instruction, because the cluster is healthy.
  await seen.shows("Try a partition Click to cut off the leader and send it a write.");
  await seen.shows(/won term \d+ with votes from nodes [ABC]/);
  await seen.send("SET x=5");
  for (const id of "ABC") await seen.shows(/Term \d.*Commit 0.*SET x=5/, `Node ${id}`);
  await seen.tells("SET x=5 is committed");
  await seen.send("FROB x");
  await seen.shows(/did not acknowledge FROB x.*was not executed/);

  const markup = '<img src=x onerror="throw 1"></script>';
  await seen.send(`SET <hr>=${markup}`);
  await seen.shows(markup, "Node B");
  expect(await seen.page.locator("img, hr").count()).toBe(0);
  await seen.tab("Keys");
  await seen.shows(markup, KEYS);
  expect(await seen.page.locator("img, hr").count()).toBe(0);
  await seen.page.getByRole("searchbox").fill("X");
  await seen.region(KEYS).filter({ hasNotText: markup }).waitFor();

  const value = seen.page.getByLabel("Value of x");
  const client = createClient({ nodes: [url] });
  // A lock refuses a key that holds data, and its holder refuses to overwrite it.
  await client.delete("x");
  await using lock = await createClient({ nodes: [url] }).lock("x", { holder: "replica-2", ttlMs: 60_000 });
  const flags = 2n ** 64n - 3n;
  await client.put("x", "of another", { flags });
  await seen.shows("of another", KEYS);
  await seen.tab("Cluster");
  await seen.shows(/Until\s*x\s*replica-2\s*\d+ s from now, unless renewed$/, "Locks");
  await seen.shows("LOCK x", "Node A");
  await seen.tab("Keys");
  await seen.press("Edit x");
  await value.fill("too late");
  await seen.shows(/Session\s*x\s*replica-2\s*\d+ s from now, unless renewed[\da-f-]{36}$/, "Locks");
  await seen.shows(new RegExp(`${lock.session}replica-2\\d+ s from now`), "Sessions");
  await client.put("x", "of a third", { flags });
  await seen.shows(/The key was changed after you opened it.*of a third/, KEYS);
  await seen.press("Save");
  await seen.shows("Not saved", KEYS);
  await seen.press("Read it again");
  await value.fill("mine");
  await seen.press("Save");
  await value.waitFor({ state: "detached" });
  const saved = await client.get("x");
  expect([saved?.text(), saved?.exactFlags, saved?.session]).toEqual(["mine", flags, lock.session]);
  await seen.shows("mine", KEYS);
  await seen.press("Edit x");
  expect(await seen.delete("dismiss")).toContain(`lock held by replica-2, session ${lock.session}`);
  await seen.press("Cancel");
  expect((await client.get("x"))?.session).toBe(lock.session);
  await seen.press("Edit x");
  await seen.delete("accept");
  await until("the holder has lost its lock", () => lock.lost.aborted);
  await lock.release();
  await seen.shows("No locks are held.", "Locks");
  await seen.shows("No matching keys", KEYS);
  await seen.tab("Cluster");
  await seen.region("Locks").waitFor({ state: "detached" });

  await seen.page.getByText("For operators").click();
  await seen.shows(/voter.*\d\.\d, \d+\.\d ms.*B of /);
  await seen.page.getByRole("cell", { name: RELEASE, exact: true }).nth(2).waitFor();
}

export async function partition(seen: ClusterPage, sandbox: Sandbox, url: string): Promise<void> {
  const chaos = async (...words: string[]) => {
    const running = sandbox.raftLite("chaos", ["chaos", ...words, "--url", url]);
    expect(await running.ended()).toMatchObject({ code: 0 });
    return running.stdout;
  };
  // On a busy machine a leader may step down before the write comes. The answer says so, and the user tries again.
  const strand = (cut: () => Promise<string>) =>
    until("a leader that is cut off has taken a write", async () => {
      await seen.shows("Healthy: can survive the loss of one node.");
      const answer = await cut();
      if (answer.includes("cannot reach a leader")) return null;
      const id = answer.replace(/^Node /, "")[0];
      if (!/not (executed|carried out)/.test(answer)) return id;
      await seen.press(`Reconnect ${id}`);
      return null;
    });
  const old = await strand(async () => {
    await seen.press("Try a partition");
    return await seen.page.getByText(/did not acknowledge SET lost=1|cannot reach a leader/).innerText();
  });
  await seen.shows(/Follower, cut off.*SET lost=1.*not committed/, `Node ${old}`);
  await seen.shows(`One more failure will block writes. Node ${old} is cut off.`);
  await seen.leader(old);
  await seen.shows(`then reconnect node ${old}`);
  await seen.send("SET kept=2");
  await seen.tells(/SET kept=2 (is|are) committed/);
  expect(await seen.region(`Node ${old}`).innerText()).not.toContain("kept");
  await seen.press(`Reconnect ${old}`);
  await seen.tells(`${old} drops SET lost=1`);
  await seen.shows("SET kept=2", `Node ${old}`);
  expect((await fetch(`${url}/v1/kv/lost`)).status).toBe(404);

  const cut = await strand(() => chaos("cut", "leader", "--command", "SET typed=3"));
  await seen.shows(/cut off.*SET typed=3.*not committed/, `Node ${cut}`);
  await seen.leader(cut);
  expect(await chaos("reconnect", cut)).toBe(`${cut} was reconnected\n`);
  await seen.shows("Healthy: can survive the loss of one node.");
}

export async function crashes(seen: ClusterPage): Promise<void> {
  const old = await seen.leader();
  await seen.press(`Crash ${old}`);
  await seen.leader(old);
  await seen.shows("crashed", `Node ${old}`);
  // The button has kept the focus.
  await seen.page.keyboard.press("Enter");
  await seen.tells(`${old} crashes.`);
  await seen.tells(/wins term.*requests votes/);
  await seen.shows("Healthy: can survive the loss of one node.");

  // Crash A, the node that served the page.
  await seen.press("Crash A");
  await seen.shows("Down", "Node A");
  await seen.leader("A");
  // The leader knows the role of a dead member.
  await seen.page.locator(".operators tr", { hasText: /^Ahttp\S*voter/ }).waitFor({ state: "attached" });
  const receiver = seen.page.getByLabel("Receiver");
  await receiver.selectOption("A");
  await seen.send("SET without=A");
  await seen.shows("Node A is not responding, so nothing was sent.");
  await receiver.selectOption("");
  await seen.press("Send");
  for (const id of "BC") await seen.shows("SET without=A", `Node ${id}`);
  await seen.press("Crash B");
  await seen.shows("No majority.");
  await seen.press("Crash C");
  await seen.shows("No nodes are responding.");

  await until("the page is served without a node", () => fetch(seen.page.url()));
  await seen.page.reload();
  for (const id of "BA") await seen.press(`Start ${id}`);
  await seen.shows("SET without=A", "Node A");
  await seen.shows("crashed", "Node C");
}

export function keptToItself(seen: ClusterPage, origins: readonly string[]): void {
  expect(seen.requests.filter((url) => !origins.includes(new URL(url).origin))).toEqual([]);
  expect(seen.errors).toEqual([]);
}
