import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { InstanceCluster } from "../../../cli/ec2/lab/instance-cluster.ts";
import { InstanceLab } from "../../../cli/ec2/lab/run-lab.ts";
import { reportBlocks } from "../../../cli/lab/report/blocks.ts";
import { toHtml } from "../../../cli/lab/report/formats.ts";

/** The verdicts of `ec2 lab`, against scripted nodes. test/system/hosts/ec2-lab.test.ts runs it on real ones. */

type Entry = { term: number; cmd: string };

const IDS = ["A", "C", "D"];

async function scriptedLab(script: {
  keys?: string[];
  afterWrite?: (log: Entry[]) => void;
  isTimerFast?: boolean;
}) {
  const log: Entry[] = [];
  const polled = new Set<string>();
  const state = { leader: "A", term: 1, down: "" };
  const server = createServer(async (request, response) => {
    const [, id, route, , key] = request.url!.split("/");
    if (id === state.down) return request.destroy();
    const { leader, term } = state;
    if (route === "v1") return response.writeHead(script.keys?.includes(key!) ? 200 : 404).end();
    if (route === "command") {
      const index = log.push({ term, ...JSON.parse(String(Buffer.concat(await request.toArray()))) }) - 1;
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
  );
  onTestFinished(() => {
    cluster.close();
    server.close();
  });
  cluster.open();
  const options = {
    name: "n",
    program: "p",
    instances,
    keys: ["x", "y", "z"],
    hint: "",
    play: <T>(_: string, work: () => T) => work(),
  };
  return { result: await new InstanceLab(cluster, options).run(), log, crashes, polled };
}

test("nodes may have any ids, and without log lines the report claims no time or cause", {
  tags: "long",
}, async () => {
  const { result, crashes } = await scriptedLab({});
  expect([result.summary, crashes]).toEqual(["4 of 4 scenarios held.", ["A", "C"]]);
  const told = result.scenarios.flatMap(({ sentences }) => sentences).join(" ");
  expect(told).toContain(
    "D leads in term 2. Its instance's journal does not have the lines of that election.",
  );
  expect(told).not.toMatch(/\d m?s\b|heard no heartbeat/);
  expect(toHtml(reportBlocks(result))).toMatch(/>D<\/text>/);
});

test("writes that push the lab's entries out of /status fail nothing", { tags: "long" }, async () => {
  const afterWrite = (log: Entry[]) =>
    log.push(...Array(150).fill({ term: log.at(-1)!.term, cmd: "SET other=1" }));
  const { result, polled } = await scriptedLab({ afterWrite });
  expect([result.verdict, [...polled]]).toEqual(["passed", ["status?log=10"]]);
});

test("a lost write fails its scenario, and no node is crashed after that", async () => {
  const { result, crashes } = await scriptedLab({
    afterWrite: (log) => log.splice(0, 1, { term: 1, cmd: "SET x=55" }),
  });
  expect(result.scenarios.map((one) => one.result)).toEqual(["held", "failed", "not run", "not run"]);
  expect([result.scenarios[1]!.failure!.code, crashes]).toEqual(["keeps-committed", []]);
});

test("a key that has appeared since the lab chose it is not overwritten", { tags: "long" }, async () => {
  const { log } = await scriptedLab({ keys: ["y"] });
  expect(log.map(({ cmd }) => cmd)).toEqual(["SET x=5", expect.stringMatching(/^SET y\d+=10$/), "SET z=20"]);
});

test("the report does not claim a write without a node whose timer had restarted it", {
  tags: "long",
}, async () => {
  const { result } = await scriptedLab({ isTimerFast: true });
  expect(result.scenarios[2]!.sentences.join(" ")).not.toContain("two nodes of three");
  expect(result.scenarios[3]!.result).toBe("left out");
});
