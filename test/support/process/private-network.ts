import { mkdirSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { hasTool } from "./find-tool.ts";
import type { Running } from "./running.ts";
import type { Sandbox } from "./sandbox.ts";
import { BIN, NODE } from "./sandbox.ts";

export const hasPrivateNetworks: boolean =
  ["ip", "nsenter"].every((name) => hasTool(name)) && hasTool("unshare", ["--net", "true"]);

export type Shell = (script: string, cwd?: string) => Running;

/**
 * Returns a shell in a network namespace with only a loopback interface, where tests can use the default ports. There,
 * `npx raft-lite` runs this checkout from any directory.
 */
export async function privateShell(sandbox: Sandbox): Promise<Shell> {
  const script = "ip link set lo up; echo ready; exec sleep 900";
  const holder = sandbox.run("network", "unshare", ["--net", "sh", "-ec", script]);
  await holder.line("ready");
  const bin = join(sandbox.directory, "bin");
  mkdirSync(bin);
  writeFileSync(join(bin, "npx"), `#!/bin/sh\nshift\nexec node "${BIN}" "$@"\n`, { mode: 0o755 });
  const PATH = [bin, dirname(NODE), process.env.PATH].join(delimiter);
  const env = { ...process.env, PATH, RAFT_ADDRESS: undefined };
  return (line, cwd = sandbox.directory) =>
    sandbox.run(line, "nsenter", [`--target=${holder.pid}`, "--net", "sh", "-ec", line], { cwd, env });
}
