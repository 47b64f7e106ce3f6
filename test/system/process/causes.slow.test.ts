import { writeFileSync } from "node:fs";
import { expect } from "vitest";
import { hasTool } from "../../support/process/find-tool.ts";
import type { ProcessNode } from "../../support/process/node.ts";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

/** Tests that a node logs the causes of events, both on a terminal and in a pipe. */

test.concurrent("after the leader is killed, a follower logs that it lost the leader before it logs becoming a candidate", async ({
  sandbox,
}) => {
  const cluster = await sandbox.cluster("ABC");
  cluster.start();
  const leader = await cluster.leader();
  await cluster.converged();
  const { term } = await leader.status();
  await leader.kill();
  // The first candidate need not win: votes may split.
  const candidacyOf = ({ id, lines }: ProcessNode) =>
    lines.indexOf(`[Node ${id}] Timeout → Candidate (term ${term + 1})`);
  const next = await until("a candidacy", () => cluster.running.find((node) => candidacyOf(node) >= 0));
  expect(next.lines[candidacyOf(next) - 1]).toBe(
    `[Node ${next.id}] Leader ${leader.id} is gone: its port refuses connections`,
  );
});

const hasScript = hasTool("script", ["--version"]);

test
  .runIf(hasScript)
  .concurrent("lines on a terminal carry the time since the start", async ({ sandbox }) => {
    const [port, absent] = (await sandbox.ports(2)) as [number, number];
    const words = `bin/raft-lite.js node --id A --port ${port} --peers 127.0.0.1:${absent} --data-dir ${sandbox.folder("A")}`;
    const terminal = sandbox.run("script", "script", ["-qec", `${NODE} ${words}`, "/dev/null"], {
      cwd: CHECKOUT,
    });
    await terminal.line(/^ *\d+\.\d{3} s {2}\[Node A\] Started on port \d+ \(protected: .*\)\r?$/);
    const waiting = `Waiting for a majority: a peer at http://127.0.0.1:${absent} refuses connections`;
    const line = await terminal.line(new RegExp(`^ *\\d+\\.\\d{3} s {2}\\[Node A\\] ${waiting}\\r?$`));
    expect(Number.parseFloat(line)).toBeGreaterThan(5);
  });

test.runIf(hasScript).concurrent("CTRL+S stops a node's lines, and not the node", async ({ sandbox }) => {
  const [port] = (await sandbox.ports(1)) as [number];
  const resumed = `${sandbox.directory}/resumed`;
  const wait = `for i in $(seq 1200); do [ -e ${resumed} ] && break; sleep 0.1; done`;
  const keys = `printf '\\023\\n'; ${wait}; printf '\\021'; sleep 120`;
  const words = `bin/raft-lite.js node --id A --host 127.0.0.1 --port ${port} --data-dir ${sandbox.folder("A")}`;
  // The shell's `read` delays the node's start until the terminal has processed CTRL+S.
  const line = `(${keys}) | script -qec 'read key; ${NODE} ${words}' /dev/null`;
  const terminal = sandbox.run("script", "sh", ["-c", line], { cwd: CHECKOUT });
  try {
    const command = { method: "POST", body: '{"cmd":"SET x=5"}' };
    await until("a command is carried out", async () => {
      const signal = AbortSignal.timeout(2000);
      return (await fetch(`http://127.0.0.1:${port}/command`, { ...command, signal })).ok;
    });
    expect(terminal.stdout).not.toContain("Started on port");
    writeFileSync(resumed, "");
    await terminal.line(/Apply → SET x=5/);
    expect(terminal.stdout).toMatch(/Started on port[\s\S]*Became Leader[\s\S]*Apply/);
  } finally {
    terminal.signalGroup("SIGKILL");
  }
});
