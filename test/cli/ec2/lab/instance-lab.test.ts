import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { InstanceCluster } from "../../../../cli/ec2/lab/instance-cluster.ts";
import { harmlessPairs, LAB_PAIRS } from "../../../../cli/ec2/lab/keys.ts";
import { InstanceLab } from "../../../../cli/ec2/lab/run-lab.ts";
import { reportBlocks } from "../../../../cli/lab/report/blocks.ts";
import { toHtml, toMarkdown } from "../../../../cli/lab/report/formats.ts";
import { closingLines } from "../../../../cli/lab/report/terminal.ts";

/** The verdicts of `ec2 lab`, against scripted nodes. test/system/hosts/ec2-lab.test.ts runs it on real ones. */

type Entry = { term: number; cmd: string };

const IDS = ["A", "C", "D"];

interface Script {
  /** The keys that exist, with their fields in /v1/kv. */
  keys?: Record<string, object>;
  afterWrite?: (log: Entry[]) => void;
  /** Changes a node's response to GET. */
  onRead?: (id: string, log: Entry[]) => { status?: number; result?: string | null } | undefined;
  isTimerFast?: boolean;
  /** The token that the nodes require. */
  token?: string;
}

const holding = (value: string, more = {}) => ({ Value: btoa(value), Flags: 0, LockIndex: 0, ...more });

async function scriptedCluster(script: Script) {
  const log: Entry[] = [];
  const polled = new Set<string>();
  const state = { leader: "A", term: 1, down: "" };
  const server = createServer(async (request, response) => {
    const [, id, route, , key] = request.url!.split("/");
    if (id === state.down) return request.destroy();
    if (script.token && request.headers.authorization !== `Bearer ${script.token}`)
      return response.writeHead(401).end();
    const { leader, term } = state;
    if (route === "v1") {
      const found = script.keys?.[key!];
      return found ? response.end(JSON.stringify([found])) : response.writeHead(404).end();
    }
    if (route === "command") {
      const { cmd } = JSON.parse(String(Buffer.concat(await request.toArray())));
      if (cmd.startsWith("GET ")) {
        const seen = { ok: true, index: log.length - 1, term, leader };
        const { status = 200, ...changed } = script.onRead?.(id!, log) ?? {};
        const result = log
          .findLast((entry) => entry.cmd.startsWith(`SET ${cmd.slice(4)}=`))
          ?.cmd.split("=")[1];
        return response.writeHead(status).end(JSON.stringify({ ...seen, result, ...changed }));
      }
      const index = log.push({ term, cmd }) - 1;
      script.afterWrite?.(log);
      return response.end(JSON.stringify({ ok: true, index, term, leader }));
    }
    polled.add(route!);
    const logStart = Math.max(0, log.length - 100);
    const status = { state: id === leader ? "Leader" : "Follower", term, commitIndex: log.length - 1 };
    return response.end(JSON.stringify({ ...status, log: log.slice(logStart), logStart }));
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const instances = IDS.map((node) => ({
    ...{ node, instance: `i-${node}`, instanceType: "t3.small", zone: "z", privateAddress: "" },
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/${node}`,
  }));
  const crashes: string[] = [];
  const cluster = new InstanceCluster(
    instances,
    {
      async crash(id) {
        crashes.push(id);
        state.down = script.isTimerFast ? "" : id;
        if (id === state.leader) Object.assign(state, { leader: "D", term: 2 });
      },
      start: async () => Object.assign(state, { down: "" }),
      run: async () => "now 1800000000.0\n",
    },
    String,
    script.token ?? null,
  );
  onTestFinished(() => {
    cluster.close();
    server.close();
  });
  return { cluster, instances, log, crashes, polled };
}

async function scriptedLab(script: Script) {
  const { cluster, instances, log, crashes, polled } = await scriptedCluster(script);
  cluster.open();
  const options = {
    name: "n",
    program: "p",
    instances,
    aws: { account: "123456789012", caller: "arn:aws:iam::123456789012:user/ada", region: "r", cluster: "c" },
    pairs: LAB_PAIRS,
    hint: "",
    play: <T>(_: string, work: () => T) => work(),
  };
  return { result: await new InstanceLab(cluster, options).run(), log, crashes, polled };
}

test("nodes may have any ids, and without log lines the report claims no time or cause", {
  tags: "long",
}, async () => {
  const { result, crashes } = await scriptedLab({});
  expect([result.summary, crashes]).toEqual(["5 of 5 scenarios passed.", ["A", "C"]]);
  const told = result.scenarios.flatMap(({ sentences }) => sentences).join(" ");
  expect(told).toContain(
    "D is the leader in term 2. The journal on its instance has no log lines from that election.",
  );
  expect(told).not.toMatch(/\d m?s\b|received no heartbeat/);
  const page = toHtml(reportBlocks(result));
  expect(page).toMatch(/>D<\/text>/);
  expect(page).not.toContain("Roles and terms over time");
});

test("the lab sends its token, and the report's commands read it from a file", { tags: "long" }, async () => {
  const { result } = await scriptedLab({ token: "swordfish" });
  expect(result.summary).toBe("5 of 5 scenarios passed.");
  const report = toMarkdown(reportBlocks(result));
  expect(report).toContain('curl -H "Authorization: Bearer $(cat token)" -X POST');
  expect(result.notes).toContain("The curl commands need a token: token > token");
  expect(JSON.stringify(result)).not.toContain("swordfish");
});

test("writes that push the lab's entries out of /status fail nothing", { tags: "long" }, async () => {
  const afterWrite = (log: Entry[]) =>
    log.push(...Array(150).fill({ term: log.at(-1)!.term, cmd: "SET other=1" }));
  const { result, polled } = await scriptedLab({ afterWrite });
  expect([result.summary, [...polled]]).toEqual(["5 of 5 scenarios passed.", ["status?log=10"]]);
  expect(result.scenarios[4]!.sentences.at(-1)).toContain("may end at different entries");
});

test("a lost write fails its scenario, and no node is crashed after that", async () => {
  const { result, crashes } = await scriptedLab({
    afterWrite: (log) => log.splice(0, 1, { term: 1, cmd: "SET x=55" }),
  });
  expect(result.scenarios.map((one) => one.result)).toEqual([
    "held",
    "failed",
    "not run",
    "not run",
    "not run",
  ]);
  expect([result.scenarios[1]!.failure!.code, crashes]).toEqual(["keeps-committed", []]);
});

test("a key that has appeared since the lab chose it is not overwritten", { tags: "long" }, async () => {
  const { log, result } = await scriptedLab({ keys: { y: holding("10"), z: holding("mine") } });
  expect(log.map(({ cmd }) => cmd)).toEqual(["SET x=5", "SET y=10", expect.stringMatching(/^SET z\d+=20$/)]);
  expect(result.scenarios[4]!.sentences[0]).toMatch(/^GET z\d+ returned 20 /);
});

test("the report does not claim a write without a node whose timer had restarted it", {
  tags: "long",
}, async () => {
  const { result } = await scriptedLab({ isTimerFast: true });
  expect(result.scenarios[2]!.sentences.join(" ")).not.toContain("two of three nodes");
  expect(result.scenarios[3]!.result).toBe("left out");
  expect(result.scenarios[4]!.steps.filter(({ line }) => line.includes("/status"))).toHaveLength(3);
});

test.for([
  ["all as a run has left them", { x: holding("5"), y: holding("10"), z: holding("20") }, true],
  ["one as a run has left it", { y: holding("10") }, true],
  ["another key's value", { x: holding("10") }, false],
  ["an empty value", { x: { Value: null, Flags: 0 } }, false],
  ["flags", { y: holding("10", { Flags: 1 }) }, false],
  ["an expiry", { z: holding("20", { ExpiresAt: 1_900_000_000_000 }) }, false],
  ["a session", { x: holding("5", { Session: "s", LockIndex: 1 }) }, false],
] as const)("the lab keeps plain x, y and z only if that destroys nothing: %s", async ([, keys, isPlain]) => {
  const { instances } = await scriptedCluster({ keys });
  const pairs = await harmlessPairs(instances[0]!.url, LAB_PAIRS, null);
  expect(pairs.map(({ key }) => key).join()).toMatch(isPlain ? /^x,y,z$/ : /^x(\d+),y\1,z\1$/);
});

test("the report names account and caller, shows GET z at every node, and lists no unchecked rules", {
  tags: "long",
}, async () => {
  const { result } = await scriptedLab({});
  const report = toMarkdown(reportBlocks(result));
  expect(report).toContain("| 123456789012 | r | c | arn:aws:iam::123456789012:user/ada |");
  for (const id of IDS)
    expect(report.split("## 5. Reads: passed")[1]).toMatch(
      new RegExp(`/${id}/command .*GET z.*\\n.*"result":"20"`),
    );
  expect(report + closingLines(result).join()).not.toMatch(/unchecked/i);
  expect(report).toContain("## Leaders\n\n| Term | Leader |");
  expect(result.unchecked).not.toEqual([]);
});

test("a read that misses the last write fails", { tags: "long" }, async () => {
  const { result } = await scriptedLab({ onRead: (id) => (id === "C" ? { result: null } : undefined) });
  expect(result.scenarios[4]!.failure).toMatchObject({
    code: "keeps-committed",
    evidence: "C responded to GET z with null, although SET z=20 was committed at index 2",
  });
});

test("a client that overwrites z during a read fails nothing", { tags: "long" }, async () => {
  const { result } = await scriptedLab({ onRead: (_, log) => void log.push({ term: 2, cmd: "SET z=21" }) });
  expect([result.verdict, result.scenarios[4]!.result]).toEqual(["passed", "left out"]);
});

test("a read that gets 503 is sent again", { tags: "long" }, async () => {
  let reads = 0;
  const { result } = await scriptedLab({ onRead: () => (reads++ === 0 ? { status: 503 } : undefined) });
  expect([result.summary, reads]).toEqual(["5 of 5 scenarios passed.", 4]);
});
