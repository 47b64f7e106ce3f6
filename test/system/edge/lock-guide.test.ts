import { writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { expect } from "vitest";
import { blocksOf } from "../../package/tarball/blocks-of.ts";
import { bundle, compatibility } from "../../support/edge/bundle.ts";
import { startMiniflare } from "../../support/edge/start-miniflare.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

const EXAMPLE = blocksOf("docs/guides/locks.md", "ts").find((block) => block.includes("waitUntil"))!;

test.for([
  ["frees its lock after its visitor has disconnected", EXAMPLE, 200],
  ["would leave the lock blocked without `waitUntil`", EXAMPLE.replace("ctx.waitUntil(job);", ""), 500],
] as const)("the lock guide's Worker %s", async ([, source, status], { sandbox }) => {
  const [port, directPort] = (await sandbox.ports(2)) as [number, number];
  const entry = join(sandbox.directory, "worker.ts");
  writeFileSync(entry, source);
  const { date, flags } = compatibility();
  const lines: string[] = [];
  const url = `http://127.0.0.1:${port}`;
  const runtime = await startMiniflare(url, sandbox.folder("state"), {
    name: "locks",
    modules: true,
    script: await bundle(entry, []),
    compatibilityDate: date,
    compatibilityFlags: flags,
    durableObjects: { STORES: { className: "Store", useSQLite: true } },
    // Miniflare's usual port leads to a proxy, which hides a disconnect from the Worker.
    unsafeDirectSockets: [{ host: "127.0.0.1", port: directPort }],
    handleStructuredLogs: ({ message }) => void lines.push(message),
  });
  sandbox.atEnd(() => runtime.dispose());

  const visitor = connect(directPort, "127.0.0.1");
  visitor.write("GET / HTTP/1.1\r\nhost: locks\r\n\r\n");
  await until("the Worker holds the lock", () => lines.includes("sending"));
  visitor.resetAndDestroy();
  expect((await fetch(url)).status).toBe(status);
});
