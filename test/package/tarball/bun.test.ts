import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { createCa } from "../../../cli/certs/issue.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import { writeSet } from "../../ec2-node/tls/support.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { BUN, installWith } from "./other-runtimes.ts";
import { HAS_ONE_COPY } from "./project.ts";

const OVER_TLS = `
import { createClient } from "raft-lite/client/node";
const { NODE_URL, CA } = process.env;
const client = createClient({ nodes: [NODE_URL], ca: CA });
await using lock = await client.lock("job");
await client.put("count", "0");
for await (const { entry } of client.watch("count")) {
  console.log(entry.text());
  if (entry.text() === "2") break;
  void client.put("count", String(Number(entry.text()) + 1));
}
console.log((await client.get("job")).session === lock.session);
console.log(await createClient({ nodes: [NODE_URL], timeoutMs: 1_000 }).get("count").catch(() => "untrusted"));
`;

test("under Bun, a program locks, writes and watches, and the Node entry takes `ca`", async ({ sandbox }) => {
  const project = sandbox.folder("hello");
  const bun = installWith(BUN, sandbox, project);
  const printed = async (program: string, variables: NodeJS.ProcessEnv = {}) => {
    writeFileSync(join(project, "app.mjs"), program);
    const app = bun("app", ["app.mjs"], variables);
    expect(await app.ended()).toEqual({ code: 0, signal: null });
    return app.lines;
  };

  expect(await printed(HAS_ONE_COPY)).toEqual(["true"]);

  const cluster = await sandbox.cluster("ABC");
  cluster.start();
  await cluster.leader();
  const lockAndWatch = `
    import { createClient } from "raft-lite/client/node";
    const client = createClient({ nodes: ${JSON.stringify(cluster.nodes.map(({ url }) => url))} });
    const lock = await client.lock("locks/deploy");
    await client.put("banner", "deploying", { expireInMs: 60_000 });
    await lock.release();
    for await (const { entry } of client.watch("banner")) {
      console.log(entry?.text());
      break;
    }`;
  expect(await printed(lockAndWatch)).toEqual(["deploying"]);

  const authority = await createCa();
  const { files } = await writeSet(sandbox.directory, authority);
  const node = await startNode({
    id: "T",
    host: "127.0.0.1",
    port: 0,
    dataDir: sandbox.folder("T"),
    tls: files,
    log: () => undefined,
  });
  sandbox.atEnd(() => node.stop());
  expect(await printed(OVER_TLS, { NODE_URL: node.url, CA: authority.cert })).toEqual([
    "0",
    "1",
    "2",
    "true",
    "untrusted",
  ]);
});
