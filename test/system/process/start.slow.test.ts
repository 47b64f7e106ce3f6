import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { describe, expect } from "vitest";
import { Cluster } from "../../support/process/cluster.ts";
import { hasTool } from "../../support/process/find-tool.ts";
import { call } from "../../support/process/http.ts";
import type { ProcessNode } from "../../support/process/node.ts";
import type { Running } from "../../support/process/running.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

/** A shutdown takes at most two seconds. The rest is a margin for a busy machine. */
const STOPPED_WITHIN_MS = 10_000;

interface Started {
  readonly running: Running;
  readonly port: number;
  readonly directory: string;
  /** The nodes as a client on this machine sees them; `start` owns their processes. */
  readonly cluster: Cluster;
  again(): Promise<Started>;
}

/** Returns a directory and ports for one local cluster, and the matching arguments for `start`. */
async function place(sandbox: Sandbox): Promise<{ port: number; directory: string; words: string[] }> {
  const [port] = (await sandbox.ports(3)) as [number];
  const directory = sandbox.folder("state of three");
  return { port, directory, words: ["--port", String(port), "--data-dir", directory] };
}

class SeenCluster extends Cluster {
  override get running(): ProcessNode[] {
    return [...this.nodes];
  }
}

async function start(sandbox: Sandbox, command = "npx", before = ["raft-lite", "start"]): Promise<Started> {
  const { port, directory, words } = await place(sandbox);
  const nodes = ["A", "B", "C"].map((id, at) => sandbox.node({ id, port: port + at, words: [] }));
  const cluster = new SeenCluster(nodes);
  const run = async (): Promise<Started> => {
    const running = sandbox.run("start", command, [...before, ...words], { cwd: CHECKOUT });
    await cluster.leader();
    return { running, port, directory, cluster, again: run };
  };
  return run();
}

async function expectStopped({ running, port }: Started): Promise<void> {
  await running.ended(STOPPED_WITHIN_MS);
  for (const at of [0, 1, 2]) {
    await until(`nobody listens at ${port + at}`, () => isRefused(port + at), STOPPED_WITHIN_MS);
  }
}

function isRefused(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1");
    socket.on("connect", () => resolve(false)).on("error", () => resolve(true));
    socket.on("connect", () => socket.destroy());
  });
}

const hasCurl = hasTool("curl");

describe.concurrent("`start`", () => {
  test("`start` prints the nodes' URLs, commands to try, and how to delete the data", async ({ sandbox }) => {
    const { running, port, directory, cluster } = await start(sandbox);
    const said = running.stdout.split("\n\n")[0]!.split("\n");
    const url = (at: number) => `http://127.0.0.1:${port + at}`;
    expect(said).toEqual([
      `Starting 3 nodes (data in ${directory}). Press Ctrl+C to stop.`,
      `  A  ${url(0)}`,
      `  B  ${url(1)}`,
      `  C  ${url(2)}`,
      `Web UI:  ${url(0)}/`,
      `Try:     curl -X POST ${url(0)}/command -d '{"cmd":"SET x=5"}'`,
      `         curl ${url(1)}/status`,
      `Reset:   press Ctrl+C, then run rm -r '${directory}'`,
    ]);
    if (hasCurl) {
      const lines = said.flatMap((line) => /(curl .*)$/.exec(line)?.[1] ?? []);
      const [posted, shown] = lines.map(
        (line) => spawnSync("sh", ["-c", `${line} -s`], { encoding: "utf8" }).stdout,
      );
      expect(JSON.parse(posted!)).toMatchObject({ ok: true, index: 0, result: "OK" });
      expect(JSON.parse(shown!)).toMatchObject({ node: "B", term: expect.any(Number) });
      expect((await cluster.converged()).log.map(({ cmd }) => cmd)).toEqual(["SET x=5"]);
    }
    for (const id of "ABC") await running.line(`[Node ${id}] Started on port ${port + "ABC".indexOf(id)}`);
    await running.line(/^\[Node .\] Timeout → Candidate \(term \d+\)$/);
    await running.line(/^\[Node .\] Became Leader \(term \d+\)$/);
  });

  test.for([
    ["CTRL+C, under npm start", "npm", ["start", "--"], "group", "SIGINT"],
    ["CTRL+C, under npx", "npx", ["raft-lite", "start"], "group", "SIGINT"],
    ["SIGTERM to npm start", "npm", ["start", "--"], "process", "SIGTERM"],
    ["kill -9 of npx", "npx", ["raft-lite", "start"], "process", "SIGKILL"],
    ["kill -9 of the `start` process", NODE, ["bin/raft-lite.js", "start"], "process", "SIGKILL"],
  ] as const)(
    "`start` stops all nodes and keeps their data: %s",
    async ([, command, before, whom, signal], { sandbox }) => {
      const started = await start(sandbox, command, [...before]);
      await started.cluster.nodes[0]!.commandWithRetry("SET x=5");
      if (whom === "group") started.running.signalGroup(signal);
      else started.running.signal(signal);
      await expectStopped(started);
      if (signal === "SIGINT") {
        for (const id of "ABC") expect(started.running.lines).toContain(`[Node ${id}] Stopped`);
      }
      const { cluster, running } = await started.again();
      expect((await cluster.converged()).log.map(({ cmd }) => cmd)).toEqual(["SET x=5"]);
      expect(await cluster.nodes[2]!.get("x")).toBe("5");
      expect(started.running.stdout).not.toContain("Resumes");
      for (const id of "ABC") {
        const line = await running.line(new RegExp(`^\\[Node ${id}\\] Resumes from `));
        expect(line).toContain(`). To start afresh: Ctrl+C, then rm -r '${started.directory}'`);
      }
      running.signalGroup("SIGINT");
    },
  );

  test("`start` exits with 0 on CTRL+C and on SIGTERM", async ({ sandbox }) => {
    const { words } = await place(sandbox);
    for (const signal of ["SIGINT", "SIGTERM"] as const) {
      const running = sandbox.raftLite("start", ["start", ...words]);
      await running.line(/Became Leader/);
      running.signalGroup(signal);
      expect(await running.ended(STOPPED_WITHIN_MS)).toEqual({ code: 0, signal: null });
    }
  });

  test("`start` reports a node that was killed with kill -9, and how to restart it", async ({ sandbox }) => {
    const { running, port, cluster } = await start(sandbox);
    await cluster.nodes[0]!.commandWithRetry("SET x=5");
    const pids = spawnSync("pgrep", ["-f", `node --id B --port ${port + 1} `], { encoding: "utf8" }).stdout;
    for (const pid of pids.trim().split("\n")) process.kill(Number(pid), "SIGKILL");
    await running.line("[Node B] Ended unexpectedly (SIGKILL). Start it again with:");
    const printed = (await running.line(/^ {2}npx raft-lite node --id B /)).trim();
    const [a, b, c] = cluster.nodes as [ProcessNode, ProcessNode, ProcessNode];
    await a.commandWithRetry("SET y=10");
    const again = sandbox.run("B, by the printed command", "sh", ["-c", `exec ${printed}`], {
      cwd: CHECKOUT,
    });
    await again.line(`[Node B] Started on port ${port + 1}`);
    expect((await cluster.converged()).log.map(({ cmd }) => cmd)).toEqual(["SET x=5", "SET y=10"]);
    for (const node of [a, b, c]) expect(await node.get("y")).toBe("10");
    again.signalGroup("SIGINT");
    await again.ended(STOPPED_WITHIN_MS);
  });

  test("`chaos start` finds a stopped node through one that was started by hand", async ({ sandbox }) => {
    const { running, port, cluster } = await start(sandbox);
    await cluster.nodes[0]!.commandWithRetry("SET x=5");
    const pids = spawnSync("pgrep", ["-f", `node --id A --port ${port} `], { encoding: "utf8" }).stdout;
    for (const pid of pids.trim().split("\n")) process.kill(Number(pid), "SIGKILL");
    const printed = (await running.line(/^ {2}npx raft-lite node --id A /)).trim();
    const again = sandbox.run("A, by hand", "sh", ["-c", `exec ${printed}`], { cwd: CHECKOUT });
    await again.line(`[Node A] Started on port ${port}`);
    await cluster.converged();
    const chaos = (...words: string[]) =>
      sandbox.raftLite("chaos", ["chaos", ...words, "--url", `127.0.0.1:${port}`]);
    await chaos("stop", "B").line("B was killed and will stay down");
    await running.line("[Node B] Crashed on request (kill -9)");
    await chaos("start").line("B was started");
    await cluster.converged();
  });

  test("`start` exits with 1 when no node is left", async ({ sandbox }) => {
    const { words, directory } = await place(sandbox);
    const running = sandbox.raftLite("start", ["start", ...words, "--nodes", "1"]);
    await running.line(/Started on port/);
    process.kill(Number.parseInt(readFileSync(join(directory, "A/raft.pid"), "utf8"), 10), "SIGKILL");
    expect(await running.ended()).toEqual({ code: 1, signal: null });
  });

  test("`start` rejects, in one line, a directory that holds a cluster of another size", async ({
    sandbox,
  }) => {
    const { words, directory } = await place(sandbox);
    const three = sandbox.raftLite("start", ["start", ...words]);
    await three.line(/Became Leader/);
    three.signalGroup("SIGINT");
    await three.ended(STOPPED_WITHIN_MS);
    const one = sandbox.raftLite("start", ["start", ...words, "--nodes", "1"]);
    expect(await one.ended()).toEqual({ code: 1, signal: null });
    // The suggested shell command is masked here, because remedies.slow.test.ts runs it.
    expect(one.stderr.replace(/`.* start --nodes 3 .*`/, "LINE")).toBe(
      `raft-lite: ${directory} contains a 3-node cluster, not a 1-node cluster; start it with LINE, pass a different --data-dir, ` +
        `or reset it with rm -r '${directory}'\n`,
    );
  });

  const hasScript = hasTool("script", ["--version"]);
  test.runIf(hasScript)("`start` shows a live status table on a terminal", async ({ sandbox }) => {
    const { port, words } = await place(sandbox);
    const words_ = ["start", ...words].map((word) => `'${word}'`).join(" ");
    const terminal = sandbox.run("script", "script", ["-qec", `npx raft-lite ${words_}`, "/dev/null"], {
      cwd: CHECKOUT,
    });
    await until("the table", () => /node +role +term +leader/.test(terminal.stdout));
    await until("a leader in it", () => / Leader +\d+ +[ABC] /.test(terminal.stdout));
    await until("its followers", () => /(.* Follower +\d+ +[ABC] .*[\s\S]*){2}/.test(terminal.stdout));
    expect(terminal.stdout).toContain("\u001b[");
    // There is no table until a node responds.
    expect(terminal.stdout).not.toMatch(/(\? +- .*\n){3}/);
    expect((await call(`http://127.0.0.1:${port}/status`)).status).toBe(200);
    // Closing the terminal must stop the nodes that run in it.
    terminal.signal("SIGKILL");
    for (const at of [0, 1, 2])
      await until("the nodes to stop", () => isRefused(port + at), STOPPED_WITHIN_MS);
  });
});

describe("`raft-lite status` and `raft-lite command`", () => {
  test("`status` and `command` report correctly with all nodes up, with one down, and without a quorum", async ({
    sandbox,
  }) => {
    const cluster = await sandbox.cluster("ABC");
    cluster.start();
    const leader = await cluster.leader();
    const [one, two] = cluster.others(leader) as [ProcessNode, ProcessNode];
    const urls = cluster.nodes.map(({ url }) => url);
    const status = (...words: string[]) => sandbox.raftLite("status", ["status", ...words]);
    const command = (...words: string[]) => sandbox.raftLite("command", ["command", ...words]);

    const set = command("SET x=5", "--url", one.url);
    expect([await set.ended(), set.stdout.split("\n")[0]]).toEqual([{ code: 0, signal: null }, "OK"]);
    const get = command("GET", "x", `--url=127.0.0.1:${two.port}`);
    expect([await get.ended(), get.stdout.split("\n")[0]]).toEqual([{ code: 0, signal: null }, "5"]);
    const json = command("--json", "CAS x 5 6", "--url", leader.url);
    await json.ended();
    expect(JSON.parse(json.stdout)).toMatchObject({ ok: true, index: 1, result: true });
    const wrong = command("FROB", "--url", leader.url);
    expect(await wrong.ended()).toEqual({ code: 1, signal: null });
    expect(wrong.stderr).toMatch(/^raft-lite: unknown verb "FROB"[^\n]*\n$/);

    await cluster.converged();
    const all = status(...urls);
    expect(await all.ended()).toEqual({ code: 0, signal: null });
    expect(all.stdout).toContain("3 of 3 nodes follow");
    const [head, ...rows] = all.stdout.split("\n");
    expect(head).toMatch(/^node +role +term +leader +log +commit +lag +address +version$/);
    expect(rows.find((row) => row.startsWith(leader.id))).toMatch(/^. +Leader +\d+ +. +2 +1 +0 +http/);
    expect(rows.filter((row) => /^. +Follower +\d+ +. +2 +1 +0 +http/.test(row))).toHaveLength(2);

    await one.kill();
    const without = status(...urls);
    expect(await without.ended()).toEqual({ code: 0, signal: null });
    expect(without.stdout).toContain(`${one.url}  (connection refused)`);
    const gone = command("SET x=7", "--url", one.url);
    expect(await gone.ended()).toEqual({ code: 1, signal: null });
    expect(gone.stderr).toMatch(/^raft-lite: cannot reach [^\n]*\n$/);

    await two.kill();
    await until("the leader to step down", async () => (await leader.status()).state !== "Leader");
    const alone = status(...urls);
    expect(await alone.ended()).toEqual({ code: 1, signal: null });
    expect(alone.stdout).toContain("no quorum");
    const refused = command("SET x=8", "--url", leader.url);
    expect(await refused.ended()).toEqual({ code: 1, signal: null });
    expect(refused.stderr).toMatch(
      /^raft-lite: timed out waiting for a leader; [^\n]* \(outcome unknown: it may have been applied, or may still be\)\n$/,
    );
  });
});
