import { existsSync, readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:net";
import { describe, expect } from "vitest";
import type { Running } from "../../support/process/running.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { CHECKOUT, PINNED_NODE, test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/process/until.ts";

/** `npm run dev` around wrangler: one line for what is wrong, and nothing left behind. */

const NODES = /^Nodes: .*\/A /;

function dev(sandbox: Sandbox, port: number, state: string): Running {
  const words = ["--port", String(port), "--persist-to", state];
  return sandbox.run(`dev ${port}`, PINNED_NODE, ["scripts/dev.ts", ...words], { cwd: CHECKOUT });
}

/** Processes that a sandbox has started, or that these have started in turn: all of them carry its name. */
function pidsOf(sandbox: Sandbox): number[] {
  return readdirSync("/proc").flatMap((name) => {
    try {
      const isOfSandbox =
        /^\d+$/.test(name) && readFileSync(`/proc/${name}/environ`, "utf8").includes(sandbox.directory);
      return isOfSandbox && readFileSync(`/proc/${name}/cmdline`, "utf8") !== "" ? [Number(name)] : [];
    } catch {
      return [];
    }
  });
}

test("a port or a state that is in use is said in one line", async ({ sandbox }) => {
  const [taken, first, second] = (await sandbox.ports(3)) as [number, number, number];
  const server = createServer().listen(taken, "127.0.0.1");
  sandbox.atEnd(() => server.close());
  const state = sandbox.folder("state");
  const onTakenPort = dev(sandbox, taken, state);
  expect(await onTakenPort.ended()).toMatchObject({ code: 1 });
  expect(onTakenPort.lines).toEqual([
    expect.stringMatching(new RegExp(`^port ${taken} is in use: .*-- --port$`)),
  ]);

  const running = dev(sandbox, first, state);
  await running.line(NODES);
  const onTakenState = dev(sandbox, second, state);
  expect(await onTakenState.ended()).toMatchObject({ code: 1 });
  expect(onTakenState.lines).toEqual([expect.stringMatching(/state is in use .*-- --persist-to DIR$/)]);
});

describe.skipIf(!existsSync("/proc/self/environ"))("however it ends", () => {
  test.for([
    ["SIGINT", "itself"],
    ["SIGTERM", "itself"],
    ["SIGKILL", "itself"],
    ["SIGKILL", "wrangler"],
  ] as const)(
    "%s to %s leaves no process behind, and the state to the next",
    async ([signal, whom], { sandbox }) => {
      const [port] = (await sandbox.ports(1)) as [number];
      const state = sandbox.folder("state");
      const run = dev(sandbox, port, state);
      await run.line(NODES);
      expect(pidsOf(sandbox).length).toBeGreaterThan(3);
      if (whom === "itself") run.signal(signal);
      else {
        const isWrangler = (pid: number) =>
          readFileSync(`/proc/${pid}/cmdline`, "utf8").includes("wrangler-dist/cli");
        process.kill(pidsOf(sandbox).find(isWrangler)!, signal);
      }
      const { code } = await run.ended();
      if (signal !== "SIGKILL") expect(code).toBe(0);
      await until("nothing is left of it", () => pidsOf(sandbox).length === 0);
      await dev(sandbox, port, state).line(NODES);
    },
  );
});
