import { execFile } from "node:child_process";
import type { Sandbox } from "./sandbox-test.ts";
import { BIN, NODE } from "./sandbox-test.ts";

export interface Ran {
  readonly code: number;
  readonly bytes: Buffer;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs `raft-lite WORDS` to its end, with `address` as RAFT_ADDRESS and `input` as standard input. */
export function runRaftLite(
  sandbox: Sandbox,
  address: string,
  words: readonly string[],
  input: string | Uint8Array = "",
): Promise<Ran> {
  const env = { ...process.env, RAFT_ADDRESS: address };
  const options = {
    cwd: sandbox.directory,
    env,
    encoding: "buffer",
    maxBuffer: 1 << 28,
    timeout: 100_000,
  } as const;
  return new Promise((resolve) => {
    const child = execFile(NODE, [BIN, ...words], options, (_, bytes, stderr) =>
      resolve({ code: child.exitCode ?? -1, bytes, stdout: String(bytes), stderr: String(stderr) }),
    );
    child.stdin!.on("error", () => undefined).end(input);
  });
}
