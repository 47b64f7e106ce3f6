import { readFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { expect } from "vitest";
import { IS_WINDOWS } from "../../support/machine.ts";
import { BIN, CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

/**
 * Follows docs/start/quick-start.md from top to bottom on free ports, and compares the output that it shows. It runs
 * no line with npm: the package tests install the package.
 */

const PAGE = readFileSync(join(CHECKOUT, "docs/start/quick-start.md"), "utf8");

/** Expects the lines that the page shows, where "…" at the end of a line stands for the rest of it. */
function expectShown(lines: readonly string[], shown: readonly string[]): void {
  const shortened = lines.map((line, at) =>
    shown[at]?.endsWith("…") ? `${line.slice(0, shown[at].length - 1)}…` : line,
  );
  expect(shortened).toEqual(shown);
}

const linesOf = (text: string) => text.trimEnd().split("\n");

/** Removes what depends on who won an election: the nodes' letters, the numbers, and the order of the rows. */
function anonymous(lines: readonly string[]): string[] {
  return lines.map((line) => line.replace(/\b([ABC]|\d+)\b(?! of| nodes)/g, "_").replace(/ +/g, " ")).sort();
}

test.skipIf(IS_WINDOWS)("the quick start's commands print what it shows", async ({ sandbox }) => {
  const ports = await sandbox.ports(3);
  const page = PAGE.replace(/(?<=127\.0\.0\.1:)800([012])/g, (_, at) => String(ports[at]));
  const blocksOfStep = (step: number) => {
    const section = page.split(/^## /m).find((text) => text.startsWith(`${step}. `))!;
    return [...section.matchAll(/^```\w+\n(.*?)^```/gms)].map(([, code]) => code!);
  };
  const PATH = [dirname(NODE), process.env.PATH].join(delimiter);
  // On the default ports, commands find all nodes without this variable (readme.slow.test.ts).
  const env = { ...process.env, PATH, RAFT_ADDRESS: ports.map((port) => `127.0.0.1:${port}`).join() };
  const type = (commands: string) => {
    const script = `exec 2>&1\n${commands}`
      .replaceAll("npx raft-lite", `node "${BIN}"`)
      // `kv get` adds a line break only on a terminal.
      .replace(/^.* kv get .*$/gm, "$& && echo");
    return sandbox.run(commands, "sh", ["-c", script], { env });
  };
  const outputOf = async (commands: string) => {
    const terminal = type(commands);
    await terminal.ended(60_000);
    return terminal.lines;
  };

  const [, elected] = blocksOfStep(1);
  const nodes = sandbox.raftLite("start", ["start", "--port", String(ports[0])]);
  expect(anonymous([await nodes.line(/Became Leader/)])).toEqual(anonymous(linesOf(elected!)));
  for (const id of "ABC") await nodes.line(new RegExp(`Node ${id}\\] (Follows|Became Leader)`));

  const [putAndGet, value] = blocksOfStep(2);
  expectShown(await outputOf(putAndGet!), linesOf(value!));

  const [watch, changes, events] = blocksOfStep(3);
  const watcher = type(watch!);
  // A watch does not say that it has begun, so write another key until it reports one.
  let probes = 0;
  await until("the watch has begun", async () => {
    await fetch(`http://127.0.0.1:${ports[0]}/v1/kv/app/probe`, { method: "PUT", body: String(probes++) });
    return watcher.lines.length > 0;
  });
  expect(await outputOf(changes!)).toEqual([]);
  await watcher.line(/^delete/);
  watcher.signalGroup("SIGINT");
  expectShown(
    watcher.lines.filter((line) => !line.includes("app/probe")),
    linesOf(events!),
  );

  const [hold, wait, turn] = blocksOfStep(4);
  type(hold!);
  await until(
    "the lock is held",
    async () => (await fetch(`http://127.0.0.1:${ports[0]}/v1/kv/jobs/report`)).ok,
  );
  expectShown(await outputOf(wait!), linesOf(turn!));

  const [kill, status, restart] = blocksOfStep(5);
  const afterKill = await outputOf(kill!);
  // A follower may show the put a moment later, which changes only numbers.
  expectShown(anonymous(afterKill), anonymous(linesOf(status!)));
  expect(await outputOf(restart!)).toEqual([expect.stringMatching(/^[ABC] was started$/)]);
});
