import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser } from "playwright-core";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { ClusterPage, SIZES } from "../../support/process/cluster-page.ts";
import type { ProcessNode } from "../../support/process/node.ts";
import { Sandbox } from "../../support/process/sandbox.ts";
import { CHROMIUM, openBrowser } from "../../support/process/web-browser.ts";
import { until } from "../../support/until.ts";

const LONG = "production-eu-central-1a-node-01";
const [OLD, NEW] = ["o".repeat(32), "n".repeat(32)];
const HEALTHY = "Healthy: can survive the loss of one node.";

/** The tests share a cluster that is halfway through a rotation of its token: node B does not know the new one yet. */
describe.skipIf(CHROMIUM === null)("the page of a cluster that operators change", () => {
  let sandbox: Sandbox;
  let browser: Browser;
  let nodes: ProcessNode[];
  let seen: ClusterPage;

  const api = (path: string, method = "GET", body?: object) =>
    fetch(nodes[0]!.url + path, {
      method,
      headers: { authorization: `Bearer ${OLD}` },
      body: JSON.stringify(body),
    });
  const enter = async (token: string) => {
    await seen.page.getByLabel("Token").fill(token);
    await seen.press("Open");
  };
  const open = async (token: string, url = nodes[0]!.url) => {
    seen = await ClusterPage.open(browser, url);
    await enter(token);
  };
  const start = (id: string, port: number, ...words: string[]) => {
    const files = ["--secret-file", "secret", "--token-file", id === "B" ? "old" : "both"];
    const node = sandbox.node({ id, port, words: [...files, ...words], env: { RAFT_CHAOS: "1" } });
    node.start();
    return node;
  };
  const lead = (id: string) =>
    until(`${id} leads`, async () => (await api(`/v1/operator/raft/transfer-leader?id=${id}`, "POST")).ok);
  const lanes = async () => (await seen.page.locator(".lane").allTextContents()).join("\n");

  beforeAll(async () => {
    sandbox = new Sandbox();
    const files = {
      secret: "of-the-nodes",
      old: `old ${OLD} all\n`,
      both: `old ${OLD} all\nnew ${NEW} all\n`,
    };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(sandbox.directory, name), text);
    const ports = await sandbox.ports(3);
    const peersOf = (own: number) =>
      ports.flatMap((port) => (port === own ? [] : `http://127.0.0.1:${port}`));
    nodes = ["A", "B", LONG].map((id, at) => start(id, ports[at]!, "--peers", peersOf(ports[at]!).join()));
    browser = await openBrowser(sandbox);
    await until("a write succeeds", async () => (await api("/command", "POST", { cmd: "SET x=5" })).ok);
  });
  afterAll(() => sandbox.dispose());
  afterEach(async () => {
    await seen.page.close();
    expect(seen.errors).toEqual([]);
  });

  test("the token field has the focus, also after a wrong token", async () => {
    seen = await ClusterPage.open(browser, nodes[0]!.url);
    for (const title of ["A token is required.", "That token was rejected."]) {
      await seen.shows(title);
      expect(await seen.page.evaluate("document.activeElement.id")).toBe("token");
      await enter("wrong");
    }
  });

  test("entering the token again after a change of leader changes nothing", async () => {
    await open(OLD);
    await seen.shows(HEALTHY);
    const next = (await seen.page.innerText("h1")).includes("Node B") ? "A" : "B";
    await lead(next);
    await seen.shows(`Node ${next} leads.`);
    await seen.send("SET y=6");
    for (const { id } of nodes) await seen.shows("SET y=6", `Node ${id}`);
    await seen.tells("SET y=6 is committed");
    const shown = async () => [await lanes(), await seen.region("What happened").innerText()];
    const before = await shown();
    await seen.press("Change token");
    await enter(OLD);
    await seen.shows(HEALTHY);
    expect(await shown()).toEqual(before);
  });

  test.each(["directly", "through a tunnel"])(
    "a node that lacks the token is marked, when polled %s",
    async (path) => {
      const { url, port } = nodes[0]!;
      await open(NEW, path === "directly" ? url : (await sandbox.proxy(port)).url);
      await seen.shows(/Not seen.*rejects the token/, "Node B");
      await seen.shows("The page cannot see node B. Node B rejects the token.");
      await seen.shows(/Node \S+ leads\./);
      await seen.send("SET z=7");
      await seen.shows("committed SET z=7");
      expect(await lanes()).not.toContain("Down");
    },
  );

  test("with a long id, the logs stay aligned and the command box stays wide", async () => {
    await open(OLD);
    await seen.shows(HEALTHY);
    for (const { name, viewport } of SIZES) {
      await seen.page.setViewportSize(viewport);
      const lefts = await seen.page.evaluate<number[]>(
        `[...document.querySelectorAll(".log")].map((log) => log.offsetLeft)`,
      );
      expect.soft(lefts, name).toEqual([lefts[0], lefts[0], lefts[0]]);
      expect.soft((await seen.page.locator("#command").boundingBox())!.width, name).toBeGreaterThan(250);
      expect.soft(await seen.tooWide(), name).toEqual([]);
    }
  });

  test("the page names a node that joins or is removed, and sends no commands to a removed node", async () => {
    await open(OLD);
    await seen.shows(HEALTHY);
    const [port] = await sandbox.ports(1);
    start("D", port!, "--join", nodes[0]!.url, "--learner");
    await seen.shows("Learner", "Node D");
    expect.soft(await seen.region("What happened").innerText()).toContain("Node D is now a learner.");
    await seen.page.getByLabel("Receiver").selectOption("D");
    await api("/v1/members/D", "DELETE");
    await seen.region("Node D").waitFor({ state: "detached" });
    await seen.send("SET after=D");
    await seen.shows("committed SET after=D");
    await seen.tells("Node D is removed.");
  });

  test("the reply to a command disappears when the cluster is wiped", async () => {
    const [port] = await sandbox.ports(1);
    const node = start("W", port!);
    await node.started();
    await open(OLD, node.url);
    await seen.shows("Node W leads.");
    await seen.send("SET x=5");
    await seen.shows("committed SET x=5");
    await node.kill();
    node.wipe();
    node.start();
    await seen.shows(/Leader.*The log is empty/, "Node W");
    expect(await seen.page.innerText("#reply")).not.toContain("OK");
  });
});
