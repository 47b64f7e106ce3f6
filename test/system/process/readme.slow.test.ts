import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { describe, expect } from "vitest";
import { blocksOf } from "../../package/tarball/blocks-of.ts";
import { startCluster } from "../../support/process/cluster-page.ts";
import { hasTool } from "../../support/process/find-tool.ts";
import type { Shell } from "../../support/process/private-network.ts";
import { hasPrivateNetworks, privateShell } from "../../support/process/private-network.ts";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";
import { POLLING, until } from "../../support/until.ts";

const blocks = blocksOf("README.md", "sh");

test("the README's shell lines have no comments or single quotes, which cmd.exe would pass on as arguments", () => {
  expect(blocks.join("")).not.toMatch(/[#']/);
});

/** Hides what depends on who won an election, and how this checkout is invoked. */
function anonymous(text: string): string {
  return text
    .replace(/(?<="term":)\d+|(?<="leader":")[ABC]|^[ABC]\b|(?<=start )[ABC]$/gm, "_")
    .replace(/(?<="state":")Leader/, "Follower")
    .replace(/(?<="commitIndex":0,).*/, "…}")
    .replace(/(?<=To undo: ).* chaos/, "npx raft-lite chaos");
}

/** Runs the commands as a user pastes them, and returns what a terminal would show. */
async function outputOf(shell: Shell, commands: string, cwd?: string): Promise<string> {
  // Neither program ends its output with a line break in a pipe.
  const script = commands.replace(/^curl/gm, "curl -s").replace(/^(curl|.* kv get) .*$/gm, "$&; echo");
  const terminal = shell(script, cwd);
  expect(await terminal.ended(60_000), terminal.transcript()).toMatchObject({ code: 0 });
  return `${terminal.lines.filter((line) => line !== "").join("\n")}\n`;
}

async function untilHealthy(shell: Shell, ...ports: number[]): Promise<void> {
  const script = ports.map((port) => `curl -sf http://127.0.0.1:${port}/health`).join("\n");
  await until("the nodes are healthy", async () => (await shell(script).ended()).code === 0);
}

describe.runIf(hasPrivateNetworks && hasTool("curl"))("on the default ports", { timeout: 180_000 }, () => {
  const [, firstWrite, , crash, underWrangler] = blocks as [string, string, string, string, string];
  const [written, recovered] = blocksOf("README.md", "text").map(anonymous);

  test("the README's local commands print what it shows, whichever node crashes", async ({ sandbox }) => {
    const shell = await privateShell(sandbox);
    shell("exec npx raft-lite start");
    await untilHealthy(shell, 8000, 8001, 8002);
    const [write, status] = firstWrite.trim().split("\n") as [string, string];
    const response = await outputOf(shell, write);
    // Node B learns of the commit with the next heartbeat.
    await expect
      .poll(async () => anonymous(response + (await outputOf(shell, status))), POLLING)
      .toBe(written);
    for (const victim of ["leader", "A", "B", "C"]) {
      expect(anonymous(await outputOf(shell, crash.replace("leader", victim))), victim).toBe(recovered);
      await untilHealthy(shell, 8000, 8001, 8002);
    }
  });

  test("after `start` is killed, its files send no write to another cluster on port 8001", async ({
    sandbox,
  }) => {
    const shell = await privateShell(sandbox);
    const start = shell("exec npx raft-lite start");
    await untilHealthy(shell, 8000, 8001, 8002);
    await outputOf(shell, "npx raft-lite chaos stop A\nnpx raft-lite command SET a=1\nnpx raft-lite members");
    start.signalGroup("SIGKILL");
    await start.ended();
    shell("exec npx raft-lite start --nodes 1 --port 8001", sandbox.folder("other"));
    await until("the other cluster runs", async () => {
      const probe = shell("npx raft-lite kv get a --url 127.0.0.1:8001 --timeout 1s");
      return (await probe.ended()).code === 3;
    });
    const put = shell("npx raft-lite kv put a 2 --timeout 1s");
    expect((await put.ended()).code).toBe(1);
    expect(put.stderr).toContain(
      "cannot connect to http://127.0.0.1:8000 (connection refused). Start a node",
    );
  });

  test("the README's `wrangler dev` steps can be repeated, and a fault of an earlier run is reported", async ({
    sandbox,
  }) => {
    const shell = await privateShell(sandbox);
    const dev = () => shell(`exec node scripts/dev.ts --persist-to "${sandbox.folder("state")}"`, CHECKOUT);
    const first = dev();
    await first.line(/^Nodes: /, 60_000);
    for (const _ of ["first", "second"])
      expect(await outputOf(shell, underWrangler)).toMatch(/^{"ok":true,.*\n{"ok":true}\n5\n{"ok":true}\n$/);
    const chaos = (path: string) => `curl -X POST http://127.0.0.1:8787/${path}`;
    await outputOf(shell, `${chaos("A/chaos/stop")}\n${chaos("C/chaos/cut")}`);
    first.signal("SIGINT");
    await first.ended();
    const second = dev();
    for (const notice of [/^Node A was stopped in an earlier run/, /^Node C was cut off in an earlier run/])
      await outputOf(shell, (await second.line(notice, 60_000)).split("with: ")[1]!);
    for (const id of "AC")
      expect(await outputOf(shell, `curl "http://127.0.0.1:8787/${id}/v1/kv/x?raw&timeout=20s"`)).toBe("5\n");
  });
});

test.for([
  ["SIGKILL", 10_000, null],
  ["SIGINT", 2_000, 0],
  ["SIGTERM", 2_000, 0],
] as const)(
  "the README's task runs on one replica, and after %s the other takes over within %i ms",
  async ([signal, withinMs, code], { sandbox }) => {
    const { urls } = await startCluster(sandbox);
    const program = blocksOf("README.md", "ts")[0]!
      .replace(/http:\/\/127\.0\.0\.1:800(\d)/g, (_, at) => urls[at]!)
      .replace("raft-lite/client/node", pathToFileURL(join(CHECKOUT, "exports/client-node.ts")).href);
    writeFileSync(join(sandbox.directory, "app.mjs"), program);
    const first = sandbox.run("first", NODE, ["app.mjs"]);
    await first.line("working");
    const second = sandbox.run("second", NODE, ["app.mjs"]);
    await until(
      "the second waits",
      async () => (await fetch(`${urls[0]}/v1/kv/.raft-lite/locks/leaders/task/?keys`)).ok,
    );
    expect(second.stdout).toBe("");
    first.signal(signal);
    await second.line("working", withinMs);
    expect([(await first.ended()).code, first.stderr]).toEqual([code, ""]);
  },
);
