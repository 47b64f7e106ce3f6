import { existsSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { nodeVersionProblem, OLDEST_NODE } from "../../ec2-node/node-version.ts";
import { startNode } from "../../ec2-node/start-node.ts";
import { withDirectory } from "../shared/storage/support.ts";

function report(versions: Readonly<Record<string, string>>): void {
  const real = Object.getOwnPropertyDescriptor(process, "versions")!;
  onTestFinished(() => void Object.defineProperty(process, "versions", real));
  Object.defineProperty(process, "versions", { ...real, value: { ...process.versions, ...versions } });
}

test.for(["22.22.1", "24.21.0", "26.5.9"])(
  "`startNode` refuses Node %s in one line, and creates nothing",
  (node) =>
    withDirectory(async (directory) => {
      report({ node });
      const dataDir = join(directory, "A");
      await expect(startNode({ id: "A", host: "127.0.0.1", port: 0, dataDir })).rejects.toMatchObject({
        code: "runtime-too-old",
        message: `raft-lite needs Node ${OLDEST_NODE} or newer (found v${node})`,
      });
      expect(existsSync(dataDir)).toBe(false);
    }),
);

test.for<Record<string, string>>([
  { node: "26.6.0" },
  { node: "26.10.0" },
  { node: "27.0.0-pre" },
  { node: "26.5.1", deno: "2.9.10" },
  { node: "24.3.0", bun: "1.3.0" },
])("%o is accepted", (versions) => {
  report(versions);
  expect(nodeVersionProblem()).toBeNull();
});
