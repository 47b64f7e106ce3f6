import { expect } from "vitest";
import type { CallOptions } from "../../support/process/http.ts";
import { call } from "../../support/process/http.ts";
import type { Running } from "../../support/process/running.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import type { InstalledCommand } from "./installed-command.ts";

/** The build rewrites classes (scripts/plain-members.ts). Neither a client nor a reader of the log may notice that. */

const json = (body: unknown): CallOptions => ({
  headers: { "content-type": "application/json" },
  body: JSON.stringify(body),
});

/** Few enough writes that the log shows each entry, however fast they are. */
const REQUESTS: readonly (readonly [path: string, options?: CallOptions])[] = [
  ["/v1/kv/password?timeout=20s", { method: "PUT", body: "hunter2" }],
  ["/command", json({ command: "SET x=5" })],
  ["/v1/kv", json({ ops: [{ put: "a/1", value: "one" }, { put: "a/2", value: "two" }, { delete: "x" }] })],
  ["/v1/kv/a/1?cas=0", { method: "PUT", body: "not written" }],
  ["/v1/kv/password"],
  ["/v1/kv/a/?recurse"],
  ["/v1/kv/missing"],
  ["/v1/kv", json({ ops: "none" })],
  ["/v1/members"],
  ["/health"],
  ["/no-such-route"],
];

/** Runs the scenario on a new node. Returns its replies and log lines, without what differs from run to run. */
async function observe(start: (words: string[]) => Running, port: number, name: string, format: string) {
  const node = start([
    "node",
    "--id=A",
    "--host=127.0.0.1",
    `--port=${port}`,
    `--data-dir=${name}`,
    `--log=${format}`,
  ]);
  await node.line(/Became Leader/);
  const replies: string[] = [];
  for (const [path, options] of REQUESTS) {
    const { status, headers, text } = await call(`http://127.0.0.1:${port}${path}`, options);
    replies.push(`${path} ${status} ${headers["content-type"]} ${text}`);
  }
  node.signal("SIGTERM");
  expect((await node.ended()).code, node.transcript()).toBe(0);
  // A busy machine adds lines about late timers.
  const lines = node.lines.filter((line) => !/Timer fired|Timers were late/.test(line));
  return { replies, lines: lines.map((line) => line.replace(/"time":"[^"]+"/, '"time":""')) };
}

export function testSameAsSources(open: (sandbox: Sandbox) => InstalledCommand): void {
  test.for(["text", "json"])(
    "with --log %s, a node of the package replies and logs as a node of the sources does",
    async (format, { sandbox }) => {
      const [port] = (await sandbox.ports(1)) as [number];
      const sources = await observe((words) => sandbox.raftLite("sources", words), port, "sources", format);
      const installed = await observe((words) => open(sandbox).start(words), port, "installed", format);
      expect(installed).toEqual(sources);
      expect(installed.lines).toContainEqual(expect.stringContaining("Apply → PUT password (7 bytes)"));
      expect(installed.lines.join()).not.toContain("hunter2");
    },
  );
}
