import { spawnSync } from "node:child_process";
import { expect } from "vitest";
import { PINNED_NODE, STEADY, test } from "./support/lab.ts";
import type { LabNode } from "./support/node.ts";
import { until } from "./support/until.ts";

/** The log tells why: on a terminal as in a pipe. */

test.concurrent("a leader that was killed is named before the candidacy that follows", async ({ lab }) => {
  const cluster = await lab.cluster("ABC", STEADY);
  cluster.start();
  const leader = await cluster.leader();
  await cluster.level();
  const { term } = await leader.status();
  await leader.kill();
  // The first candidate need not win: votes may split.
  const candidacyOf = ({ id, lines }: LabNode) =>
    lines.indexOf(`[Node ${id}] Timeout → Candidate (term ${term + 1})`);
  const next = await until("a candidacy", () => cluster.running.find((node) => candidacyOf(node) >= 0));
  expect(next.lines[candidacyOf(next) - 1]).toBe(
    `[Node ${next.id}] Leader ${leader.id} is gone: its port refuses connections`,
  );
});

const hasScript = spawnSync("script", ["--version"]).status === 0;

test.runIf(hasScript).concurrent("lines on a terminal carry the time since the start", async ({ lab }) => {
  const [port, absent] = (await lab.ports(2)) as [number, number];
  const words = `bin/raft-lite.js node --id A --port ${port} --peers 127.0.0.1:${absent} --data-dir ${lab.folder("A")}`;
  const terminal = lab.run("script", "script", ["-qec", `${PINNED_NODE} ${words}`, "/dev/null"], {
    cwd: `${import.meta.dirname}/../..`,
  });
  await terminal.line(/^ *\d+\.\d{3} s {2}\[Node A\] Started on port \d+\r?$/);
  const waiting = `Waiting for a majority: a peer at http://127.0.0.1:${absent} refuses connections`;
  const line = await terminal.line(new RegExp(`^ *\\d+\\.\\d{3} s {2}\\[Node A\\] ${waiting}\\r?$`));
  expect(Number.parseFloat(line)).toBeGreaterThan(5);
});
