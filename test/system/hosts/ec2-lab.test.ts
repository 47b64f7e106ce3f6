import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFailed, test } from "vitest";
import type { LabResult } from "../../../cli/lab/cluster/result.ts";
import { forbidNewRoles, LAB_PROFILE } from "../../cli/ec2/support/accounts.ts";
import { NODE, Sandbox } from "../../support/process/sandbox.ts";
import { until } from "../../support/until.ts";
import { whyNoHosts } from "./support/allowed.ts";
import { OPERATOR, Region } from "./support/region.ts";

/** A student's way through `raft-lite ec2`, with the real command line, in an account that may create no role. */

const IDS = ["A", "B", "C"];
const LONG_MS = 240_000;

/** Another client, which overwrites 50 keys for at most five minutes. On a busy machine its 50 TLS handshakes take seconds. */
const WRITER = `
const ops = Array.from({ length: 50 }, (_, at) => ({ put: "private-" + at, value: "v" }));
const urls = process.argv.slice(1);
for (let at = 0, end = Date.now() + 300_000; Date.now() < end; at++) {
  const request = { method: "POST", body: JSON.stringify({ ops }), signal: AbortSignal.timeout(20_000) };
  const post = (body) => fetch(urls[at % 3] + "/command", { ...request, body }).then((reply) => reply.text(), () => {});
  await Promise.all(ops.map(({ put }) => post(JSON.stringify({ cmd: "SET " + put + "=" + at }))));
  console.log("written");
  await new Promise((go) => setTimeout(go, 100));
}`;

describe.skipIf(whyNoHosts() !== null)("the lab on EC2", { timeout: LONG_MS }, () => {
  let sandbox: Sandbox;
  let region: Region;

  beforeAll(async () => {
    sandbox = new Sandbox();
    region = await Region.open(sandbox);
    forbidNewRoles(region.model);
  });
  afterAll(() => sandbox?.dispose());

  async function ec2(line: string, code = 0): Promise<{ stdout: string; stderr: string }> {
    const running = region.ec2(...line.split(" "));
    expect((await running.ended(LONG_MS)).code, running.transcript()).toBe(code);
    return running;
  }
  const json = async (line: string, code = 0) => JSON.parse((await ec2(`${line} --json`, code)).stdout);
  const inUnit = async (id: string, ...words: string[]) =>
    (await (await region.hostOf(id)).run(...words)).output.trim();
  const isActive = async (id: string) =>
    (await inUnit(id, "systemctl", "is-active", "raft-lite")) === "active";
  const activeNodes = async () => (await Promise.all(IDS.map(isActive))).filter(Boolean).length;
  const timersOf = (id: string) => inUnit(id, "systemctl", "list-timers", "--no-legend", "raft-lite-*");
  const reportText = () => readFileSync(join(sandbox.directory, "report/report.md"), "utf8");
  const healthy = () =>
    until("all nodes are healthy", async () =>
      (await json("status")).nodes.every(({ lag }: { lag: number }) => lag === 0),
    );

  test("up names --instance-profile, and with it starts three nodes on volumes of noise", async () => {
    const up = `up --yes --no-auth --client-cidr ${OPERATOR}`;
    expect((await ec2(up, 1)).stderr).toContain("--instance-profile");
    await ec2(`${up} --instance-profile ${LAB_PROFILE}`);
    for (const id of IDS) {
      await region.hostOf(id);
      expect(region.instanceOf(id).console).toContain("making a file system");
    }
    expect((await ec2("command SET kept=1")).stdout).toMatch(/^OK\n/);
  });

  test("stop kills the leader and keeps it down, refuses a second node, and start brings it back", async () => {
    const { node, wasLeader } = await json("stop leader");
    expect(wasLeader).toBe(true);
    const journal = await inUnit(node, "journalctl", "--unit", "raft-lite", "--output", "cat");
    expect(journal).toContain("status=9/KILL");
    expect(journal).not.toContain("Transferring leadership");
    const other = IDS.find((id) => id !== node);
    expect((await ec2(`stop ${other}`, 1)).stderr).toContain("no majority");
    expect((await ec2("command GET kept")).stdout).toMatch(/^1\n/);
    expect((await ec2("lab --yes", 1)).stderr).toContain("needs three healthy nodes");
    // By now systemd would have restarted it several times.
    expect(await activeNodes()).toBe(2);
    expect(await timersOf(node)).toBe("");
    expect((await json("start")).started).toEqual([node]);
    expect((await json("start")).started).toEqual([]);
    expect(await activeNodes()).toBe(3);
  });

  test("lab writes the report, with times and causes from the log lines", async () => {
    onTestFailed(() => console.error(region.scripts.join("\n\n")));
    region.deliveryMs = 5_000;
    const result: LabResult = await json("lab --yes --out report --student Zoë");
    region.deliveryMs = 500;
    expect(result.summary).toBe("5 of 5 scenarios passed.");
    const [election, replication, leader, follower] = result.scenarios.map(({ sentences }) =>
      sentences.join(" "),
    );
    expect(election).toMatch(/^[ABC] won the election in term \d+\. .* It got (a vote|votes) from [ABC]/);
    expect(election).toContain("before the lab began, as did the writes up to log index 0.");
    expect(leader!.includes('print "Timeout" whenever')).toBe(leader!.includes("without waiting"));
    expect(replication).toMatch(/committed SET x=5 at index 1 in term \d+, .* after appending it/);
    expect(follower).toMatch(/committed SET z=20 .* without [ABC]\..* applied SET z=20 /);
    const { lines } = result.scenarios[2]!;
    const timeOf = (pattern: RegExp) => lines.find(({ text }) => pattern.test(text))!.atMs;
    const gapMs = Math.max(0, timeOf(/Became Leader/) - timeOf(/SIGKILL|code=killed/));
    const [, amount, unit] = /There was no leader for ([\d.]+) (ms|s)\./.exec(leader!)!;
    expect(Math.abs(Number(amount) * (unit === "s" ? 1000 : 1) - gapMs)).toBeLessThanOrEqual(
      unit === "s" ? 51 : 1,
    );
    expect(leader).toMatch(
      /won the election in term \d+\. It (found the old leader's port closed|received no heartbeat)/,
    );
    const report = reportText();
    for (const { node, url, privateAddress } of result.instances!) {
      const { id, zone } = region.instanceOf(node);
      expect(report).toContain(`| ${node} | ${id} | t3.small | ${zone} | ${privateAddress} | ${url} |`);
      expect(report).toContain(`\nraft-lite node --id ${node} --port 7000`);
    }
    expect(report).toContain("**Zoë**");
    expect(report).toContain(
      `| ${region.model.world.account} | ${region.model.world.region} | raft-lite | arn:aws:`,
    );
    for (const { url } of result.instances!)
      expect(report.split("## 5. Reads: passed")[1]).toMatch(
        new RegExp(`${url}/command .*GET z.*\\n.*"result":"20"`),
      );
    expect(report).not.toMatch(/unchecked/i);
    expect(result.unchecked).not.toEqual([]);
    expect(report).toContain("Timeout → Candidate");
    expect(report).toMatch(/curl --cacert ca\.pem -X POST \S+\/command .*SET y=10/);
    const page = readFileSync(join(sandbox.directory, "report/report.html"), "utf8");
    expect(page).toMatch(/<svg [^>]*Roles and terms over time/);
    expect(page).not.toContain("black bar");
    expect(await activeNodes()).toBe(3);
  });

  test("a second run writes plain x, y and z again, and replaces the report", async () => {
    const result: LabResult = await json("lab --yes --out report");
    expect(result.summary).toBe("5 of 5 scenarios passed.");
    expect(result.scenarios[1]!.sentences[0]).toMatch(/committed SET x=5 at index 4 .* after appending it/);
    expect(result.scenarios[4]!.sentences.at(-1)).toBe(
      "All nodes show SET x=5, SET y=10, SET z=20 as committed.",
    );
    expect(reportText()).not.toContain("Zoë");
  });

  test("beside a busy client, lab overwrites no key and passes", async () => {
    await ec2("command SET x=mine");
    const ca = join(sandbox.directory, "ca.pem");
    writeFileSync(ca, (await ec2("ca")).stdout);
    const urls = (await json("status")).nodes.map(({ url }: { url: string }) => url);
    const words = [`NODE_EXTRA_CA_CERTS=${ca}`, NODE, "--input-type=module", "-e", WRITER, ...urls];
    const writer = region.operator.spawn("another client", "env", words);
    await writer.line("written");
    const result: LabResult = await json("lab --yes --out busy");
    await writer.kill();
    expect(result.summary).toBe("5 of 5 scenarios passed.");
    expect(result.scenarios[1]!.sentences[0]).toMatch(/committed SET x\d+=5/);
    expect(result.scenarios[3]!.sentences.at(-1)).toContain("no longer shows all of the lab's entries");
    expect(JSON.stringify(result.scenarios.map(({ lines }) => lines))).not.toContain("private-");
    expect((await ec2("command GET x")).stdout).toMatch(/^mine\n/);
  });

  /** Starts a lab, and resolves when it has sent its first crash, which is then still on its way. */
  async function labUntilCrash() {
    await healthy();
    region.scripts.length = 0;
    region.deliveryMs = 2_000;
    const lab = region.ec2("lab", "--yes", "--out", "report");
    await until("the lab sends a crash", () =>
      region.scripts.some((script) => script.includes("--signal=KILL")),
    );
    return lab;
  }

  test("after CTRL+C, lab starts the crashed node and keeps the earlier report", async () => {
    const earlier = reportText();
    const lab = await labUntilCrash();
    lab.signal("SIGINT");
    expect((await lab.ended()).code).toBe(1);
    expect(lab.stderr).toContain("interrupted");
    expect(await activeNodes()).toBe(3);
    expect(region.scripts.filter((script) => script.includes("--signal=KILL"))).toHaveLength(1);
    expect(lab.stderr).toContain("The earlier report is kept");
    expect(reportText()).toBe(earlier);
  });

  test("stop cancels the timer that a lab has left", async () => {
    const crashed = IDS[(await Promise.all(IDS.map(timersOf))).findLastIndex((list) => list !== "")]!;
    await ec2(`stop ${crashed} --force`);
    expect(await timersOf(crashed)).toBe("");
    await ec2("start");
  });

  test("a crash that arrives after lab was killed is undone by the instance's timer", async () => {
    await (await labUntilCrash()).kill();
    await until("a node is down", async () => (await activeNodes()) === 2);
    await until("it is back", async () => (await activeNodes()) === 3, 90_000);
    await healthy();
  });

  test("destroy ends the instances, and no command has changed IAM", async () => {
    await ec2("destroy --yes");
    const { ec2: model, iam, calls } = region.model;
    expect(IDS.map((id) => region.instanceOf(id).state)).toEqual(IDS.map(() => "terminated"));
    expect(model.volumes.all.size).toBe(3);
    expect([...iam.profiles.keys()]).toEqual([LAB_PROFILE]);
    const changes = calls.filter(
      (call) => call.service === "iam" && !/^(Get|List|Simulate)/.test(call.operation),
    );
    expect(changes.filter(({ outcome }) => outcome === "ok")).toEqual([]);
  });
});
