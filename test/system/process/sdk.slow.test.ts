import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import { hasTool } from "../../support/process/find-tool.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";

/** Checks that only the `ec2` command loads the AWS SDK, by tracing which files each command opens. */

const hasStrace = hasTool("strace", ["-f", "--seccomp-bpf", "-o", "/dev/null", "true"]);

/**
 * The SDK files opened by a command line and by all that it starts. PORT is the first of three free ports; NOBODY is an
 * address without a listener. A command that would run forever is stopped when it has printed `last`.
 */
async function sdkFiles(sandbox: Sandbox, line: string, last?: RegExp): Promise<string[]> {
  const trace = join(sandbox.directory, "trace");
  const ports = await sandbox.ports(4);
  const nobody = `http://127.0.0.1:${ports[3]}`;
  const words = line.replace("PORT", String(ports[0])).replace("NOBODY", nobody).split(" ");
  const env = {
    ...process.env,
    AWS_ENDPOINT_URL: nobody,
    AWS_REGION: "us-east-1",
    AWS_ACCESS_KEY_ID: "none",
    AWS_SECRET_ACCESS_KEY: "none",
    // Prevent the SDK from asking the EC2 metadata service for credentials.
    AWS_EC2_METADATA_DISABLED: "true",
  };
  const program = [NODE, join(CHECKOUT, "bin/raft-lite.js"), ...words];
  // With --seccomp-bpf, strace stops the process only at the traced system calls.
  const calls = ["-f", "--seccomp-bpf", "-s", "4096", "-e", "trace=open,openat,openat2", "-o", trace];
  const running = sandbox.run(line, "strace", [...calls, ...program], { env });
  if (last !== undefined) {
    await running.line(last);
    running.signalGroup("SIGINT");
  }
  await running.ended();
  const opened = readFileSync(trace, "utf8").split("\n");
  // Check that the CLI really started, because a failed start would also open no SDK file.
  expect(opened.some((line) => line.includes("commander"))).toBe(true);
  return opened.filter((line) => /\/(@aws-sdk|@smithy|@aws-crypto)\//.test(line));
}

describe.skipIf(!hasStrace)("the AWS SDK", () => {
  test.for<[string, RegExp?]>([
    ["--help"],
    ["start --port PORT", /Became Leader/],
    ["node --id A --port 0", /Became Leader/],
    ["status NOBODY"],
    ["command --url NOBODY GET x"],
    ["verify ."],
    ["ec2 --help"],
    ["ec2 up --nodes 4"],
  ])("`raft-lite %s` does not load the AWS SDK", async ([line, last], { sandbox }) => {
    expect(await sdkFiles(sandbox, line, last)).toEqual([]);
  });

  test("`raft-lite ec2` loads the AWS SDK", async ({ sandbox }) => {
    expect((await sdkFiles(sandbox, "ec2 status")).length).toBeGreaterThan(10);
  });
});
