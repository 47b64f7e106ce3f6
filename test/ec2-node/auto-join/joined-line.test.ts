import { expect } from "vitest";
import { startNode } from "../../../ec2-node/start-node.ts";
import { test } from "../../support/process/sandbox-test.ts";

test("a node with autoJoin logs that it has joined", { tags: "long" }, async ({ sandbox }) => {
  const host = "127.0.0.1";
  const ports = await sandbox.ports(3);
  const lines: string[] = [];
  await using _first = await startNode({ id: "A", host, port: ports[0]!, dataDir: sandbox.folder("A") });
  await using _joiner = await startNode({
    id: "B",
    host,
    port: ports[1]!,
    dataDir: sandbox.folder("B"),
    peers: ports.map((port) => `${host}:${port}`),
    autoJoin: true,
    log: (line) => lines.push(line),
  });
  await expect.poll(() => lines.join("\n"), { timeout: 20_000 }).toContain("Joined the cluster as a voter");
});
