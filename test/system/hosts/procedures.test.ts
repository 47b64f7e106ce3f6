import { describe, expect } from "vitest";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";
import { whyNoHosts } from "./support/allowed.ts";
import { stop } from "./support/machine.ts";
import { Manual } from "./support/manual.ts";
import type { Adaptation } from "./support/site.ts";
import { NAMES, Site } from "./support/site.ts";

/** Runs the procedures in docs/operating exactly as written, on three machines. */

const TRUST = "export RAFT_CA=tls/ca.pem CURL_CA_BUNDLE=tls/ca.pem";
const TLS_FLAGS = "--tls-cert tls/node.pem --tls-key tls/node-key.pem --tls-ca tls/ca.pem";
const CLIENT_FLAGS = "--client-port 9000 --advertise https://NAME:9000";

/** Rewrites a shell command according to the manual's table under "With TLS and a client port". */
const withTlsAndClientPort: Adaptation = (command, address) => {
  const named = command.replaceAll("http://", "https://").replace(/10\.0\.0\.\d\b/g, (ip) => NAMES[ip]!);
  const forClients = (text: string) => text.replace(/(?<=:|-port )[89](?=00\d)/g, "9");
  if (command.startsWith("raft-lite restore ")) return `${TRUST}; ${named}`;
  if (!command.startsWith("raft-lite node ")) return `${TRUST}; ${forClients(named)}`;
  const clientPort = /--port 8(\d+)/.exec(command)?.[1] ?? "000";
  const client = CLIENT_FLAGS.replace("NAME", NAMES[address]!).replaceAll("9000", `9${clientPort}`);
  return `${TRUST}; ${named.replace(/ --advertise \S+/, "")} ${TLS_FLAGS} ${client}`;
};

/**
 * Checks the cluster under different leaders. A started as a single node, so its stored address matters most once another
 * node leads.
 */
async function expectSoundUnderAnyLeader(site: Site, ids: string): Promise<void> {
  await site.expectSound(ids);
  // Without --join, C has only the addresses that the leader has stored.
  const c = site.node("C");
  await c.machine.restart(c, c.line.replace(/ --join \S+/, ""));
  await until("another leader than A", async () => {
    const leader = await site.leader();
    if (leader.id === "A") await leader.machine.restart(leader);
    return leader.id !== "A";
  });
  await site.expectSound(ids);
}

async function followManual(site: Site, manual: Manual): Promise<void> {
  const [first, second] = site.machines;
  const threeVoters = /^(?:[ABC] +voter .*\n){3}/m;
  site.startWriter();

  expect(await site.follow(manual.steps("Grow"))).toMatch(threeVoters);
  await expectSoundUnderAnyLeader(site, "ABC");

  expect(await site.follow(manual.steps("Move leadership"))).toMatch(/\bB\b/);
  expect((await site.leader()).id).toBe("B");

  const restart = manual.script("Rolling restart");
  for (const machine of site.machines) await site.type(restart, machine);
  await site.type(manual.script("Rolling restart"), first);
  await site.expectSound("ABC");

  await second!.loseDisk();
  await site.follow(manual.steps("Replace"));
  await site.expectSound("ABC");

  const replaced = site.node("C");
  await site.follow(manual.steps("Replace"));
  expect((await replaced.process.ended()).code).toBe(0);
  await site.expectSound("ABD");

  const removed = site.node("D");
  await site.follow(manual.steps("Shrink"));
  expect((await removed.process.ended()).code).toBe(0);
  await site.expectSound("AB");

  const kv = (words: string) => site.type(`raft-lite kv ${words} --url http://10.0.0.2:8000`, first);
  await kv("put app/color green");
  const inBackup = site.acknowledged;
  await site.follow(manual.steps("Back up"));
  await site.type("raft-lite restore monday.gz --id A --data-dir unpacked", first);
  await site.type("gunzip < monday.gz | raft-lite restore - --id A --data-dir piped", first);

  await kv("delete app/color");
  await site.follow(manual.steps("Recover deleted keys"));
  expect(await kv("get app/color")).toContain("green");

  await site.follow(manual.steps("A deleted directory"));
  await site.type("raft-lite restore rescued.backup --id B --data-dir rescued", first);

  // A has every acknowledged write, because a two-node cluster needs both nodes for a majority.
  await second!.loseDisk();
  await stop(site.node("A"));
  await site.follow(manual.steps("Recover from a lost majority"));
  const restore = manual.steps("Restore");
  const recover = restore.map(({ command, address }) => ({
    command: command.replace("monday.backup", "A.backup").replace("restored/", "recovered/"),
    address,
  }));
  expect(await site.follow(recover)).toMatch(threeVoters);
  await expectSoundUnderAnyLeader(site, "ABC");

  await Promise.all(site.nodes.map(stop));
  await site.goBackTo(inBackup);
  expect(await site.follow(restore)).toMatch(threeVoters);
  await expectSoundUnderAnyLeader(site, "ABC");

  expect(manual.left, "blocks that were not run").toEqual([]);
  const lines = site.machines.flatMap(({ starts }) => starts.flatMap(({ process }) => process.lines));
  expect(lines.filter((line) => line.includes("wiped"))).toEqual([]);
}

describe.skipIf(whyNoHosts() !== null)("the operating procedures", { timeout: 400_000 }, () => {
  test("the manual's operating procedures work exactly as written", async ({ sandbox }) => {
    await followManual(await Site.open(sandbox, (command) => command), new Manual());
  });

  test("the manual's operating procedures work with TLS, host names and a client port", async ({
    sandbox,
  }) => {
    const manual = new Manual();
    for (const words of [TRUST, TLS_FLAGS, CLIENT_FLAGS]) expect(manual.text).toContain(`\`${words}\``);
    const site = await Site.open(sandbox, withTlsAndClientPort);
    await site.makeCertificates();
    await followManual(site, manual);
  });
});
