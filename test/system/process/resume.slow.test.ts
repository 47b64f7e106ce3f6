import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { CHECKOUT, test } from "../../support/process/sandbox-test.ts";

test("a restarted node logs that it resumes from stored data, but not after the lab guide's cleanup command has run", async ({
  sandbox,
}) => {
  const page = readFileSync(join(CHECKOUT, "docs/start/lab.md"), "utf8");
  const directory = /^npx raft-lite node --id A .* --data-dir (\S+)$/m.exec(page)![1]!;
  const [port] = (await sandbox.ports(1)) as [number];
  const clear = async () => {
    const running = sandbox.run("clear", "sh", ["-c", /^node -e .*/m.exec(page)![0]], {
      cwd: sandbox.directory,
    });
    expect((await running.ended()).code).toBe(0);
  };
  /** Runs the node for one write, and returns the log line that follows "Started on port". */
  const secondLine = async (env: NodeJS.ProcessEnv = {}) => {
    const node = sandbox.node({ id: "A", port, words: ["--data-dir", directory], env });
    await node.start().line(/Started on port/);
    await node.commandWithRetry("SET x=5");
    await node.stop();
    expect(node.lines[0]).toContain(`[Node A] Started on port ${port}`);
    return node.lines[1]!;
  };
  const advice = `To start afresh, stop this node and run: rm -r ${directory}`;

  await clear();
  expect(await secondLine()).not.toContain("Resumes");
  expect(await secondLine()).toBe(`[Node A] Resumes from ${directory} (term 1, 1 entry). ${advice}`);
  const json = JSON.parse(await secondLine({ RAFT_LOG: "json" }));
  expect(json).toMatchObject({ event: "resumed", directory, term: 2, entries: 2, advice });
  expect(await secondLine({ RAFT_SERVICE: "1" })).toBe(
    `[Node A] Resumes from ${directory} (term 3, 3 entries)`,
  );
  await clear();
  expect(await secondLine()).not.toContain("Resumes");
});
