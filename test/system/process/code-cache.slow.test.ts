import { expect } from "vitest";
import { test } from "../../support/process/sandbox-test.ts";
import { expectedTags, recordTags } from "../../support/process/v8-tags.ts";

test.for([
  ["node", "--id", "A"],
  ["start", "--nodes", "1"],
])(
  "%s starts with Node's code cache, and sets V8's performance flags afterwards",
  async (words, { sandbox }) => {
    const [port] = await sandbox.ports(1);
    const { env, read } = recordTags(sandbox.directory);
    const running = sandbox.raftLite("A", [...words, "--host", "127.0.0.1", "--port", String(port)], { env });
    await running.line(/Became Leader/);
    running.signal("SIGTERM");
    expect(await running.ended()).toEqual({ code: 0, signal: null });
    expect(read()).toEqual([expectedTags()]);
    expect(running.stderr).toBe("");
  },
);
