import { join } from "node:path";
import { expect } from "vitest";
import { startNode } from "../../ec2-node/start-node.ts";
import { test } from "../support/process/sandbox-test.ts";

test("startNode's errors name its options, not command-line flags", { tags: "long" }, async ({ sandbox }) => {
  const dataDir = join(sandbox.directory, "A");
  await using node = await startNode({ id: "A", port: 0, dataDir });
  await expect(startNode({ id: "A", port: 0, dataDir })).rejects.toThrow(
    /another directory with the dataDir option\.$/,
  );
  const atSamePort = startNode({ id: "B", port: node.port, dataDir: join(sandbox.directory, "B") });
  await expect(atSamePort).rejects.toThrow(/choose another port with the port option$/);
});

test("`startNode` with peers warns, naming the data directory, if that directory was first started without peers", {
  tags: "long",
}, async ({ sandbox }) => {
  const options = { id: "A", port: 0, dataDir: join(sandbox.directory, "A") };
  const alone = await startNode(options);
  await alone.execute("SET x=1");
  await alone.stop();
  const lines: string[] = [];
  const [other] = await sandbox.ports(1);
  const node = await startNode({
    ...options,
    peers: [`B=127.0.0.1:${other}`],
    log: (line) => lines.push(line),
  });
  await node.stop();
  expect(lines.join("\n")).toContain(
    `first started without peers, so ${options.dataDir} holds a cluster of A alone`,
  );
});
