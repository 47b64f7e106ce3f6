import { hostname } from "node:os";
import { afterEach, beforeEach, expect, vi } from "vitest";
import { parsePeers } from "../../../ec2-node/options/peers.ts";
import { test } from "../../support/process/sandbox-test.ts";

// Test files share a process, so another file may have loaded these modules, or may load them later.
beforeEach(() => {
  vi.resetModules();
  vi.doMock("node:os", async (original) => ({
    ...(await original<object>()),
    networkInterfaces() {
      throw new Error("A system error occurred: uv_interface_addresses returned Unknown system error 13");
    },
  }));
});
afterEach(() => {
  vi.doUnmock("node:os");
  vi.resetModules();
});

test("a node warns once and serves writes if the network interfaces cannot be listed", {
  tags: "long",
}, async ({ sandbox }) => {
  const { startNode } = await import("../../../ec2-node/start-node.ts");
  const warn = vi.spyOn(console, "warn").mockReturnValue();
  await using node = await startNode({ id: "A", host: "127.0.0.1", port: 0, dataDir: sandbox.directory });
  await node.execute("SET x=5");
  expect(await node.execute("GET x")).toMatchObject({ result: "5" });
  expect(warn).toHaveBeenCalledExactlyOnceWith(
    expect.stringMatching(/cannot list the network interfaces.*error 13/),
  );
});

test("a restored node tells peers to join by hostname if the network interfaces cannot be listed", {
  tags: "long",
}, async () => {
  const { joinersFor } = await import("../../../ec2-node/restored/joiners.ts");
  vi.spyOn(console, "warn").mockReturnValue();
  const peers = parsePeers(["B=192.0.2.2:8000"]);
  const place = { host: "0.0.0.0", port: 8000, clientPort: null, advertise: null };
  const node = { id: "A", ...place, dataDirectory: "data/A", peers, joins: null };
  expect(joinersFor(peers, node, { joined: [], former: [] })).toMatchObject([
    { id: "B", join: `http://${hostname()}:8000` },
  ]);
});
