import { setTimeout as sleep } from "node:timers/promises";
import { expect, vi } from "vitest";
import { realSyncs } from "../../../ec2-node/disk/write-ahead-log.ts";
import { createClient } from "../../../exports/client-node.ts";
import { startNodeIn } from "../../cli/in-process.ts";
import { test } from "../../support/process/sandbox-test.ts";

test("a node logs slow requests of every transport, without keys or values", async ({ sandbox }) => {
  const lines: string[] = [];
  const { url } = await startNodeIn(sandbox, "A", {
    log: (line) => line.includes("Slow request") && lines.push(line),
    fetch: () => sleep(1200, new Response("own")),
  });
  const client = createClient({ nodes: [url], timeoutMs: 30_000 });
  await client.put("hidden", "hidden");
  const { fdatasync } = realSyncs;
  const slow = vi
    .spyOn(realSyncs, "fdatasync")
    .mockImplementationOnce((file) => sleep(2000, file).then(fdatasync));
  sandbox.atEnd(() => slow.mockRestore());
  // A body of unknown length is not served by the fast path.
  const streamed = { method: "POST", body: new Blob(['{"cmd":"SET hidden=1"}']).stream(), duplex: "half" };
  await Promise.all([
    client.put("hidden", "hidden"),
    fetch(`${url}/v1/kv/hidden`, { method: "PUT", body: "hidden" }),
    fetch(`${url}/command`, streamed as RequestInit),
    fetch(`${url}/own/hidden`),
  ]);
  for (const route of ["POST /v1/kv", "PUT /v1/kv/KEY", "POST /command"])
    expect(lines).toContainEqual(
      expect.stringMatching(`^\\[Node A] Slow request: ${route} took \\S+ s: \\S+ s replication and disk`),
    );
  expect(lines).toContainEqual(expect.stringContaining("GET (the program's route) took"));
  expect(lines.join()).not.toContain("hidden");
});
