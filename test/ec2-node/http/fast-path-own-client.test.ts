import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { IncomingMessage } from "node:http";
import { expect, onTestFinished, test } from "vitest";
import { startNode } from "../../../ec2-node/start-node.ts";
import * as overFetch from "../../../exports/client.ts";
import { KeyValueStore } from "../../../exports/store.ts";
import { clientOver, NODE_TRANSPORTS } from "../../support/node-transports.ts";
import { Sandbox } from "../../support/process/sandbox.ts";

test.each([
  ["client", overFetch],
  [
    "client/node, without a channel,",
    { createClient: (options: overFetch.ClientOptions) => clientOver(NODE_TRANSPORTS[1].create(), options) },
  ],
])(
  "the client in raft-lite/%s sends writes, reads, locks and probes that all take the server's HTTP fast path",
  { tags: "long" },
  async (_entry, { createClient }) => {
    const seen: unknown[] = [];
    const note = (message: unknown) => seen.push((message as { request: IncomingMessage }).request.url);
    subscribe("http.server.request.start", note);
    onTestFinished(() => void unsubscribe("http.server.request.start", note));
    await using sandbox = new Sandbox();
    const [port] = await sandbox.ports(1);
    const node = await startNode({
      id: "A",
      port: port!,
      dataDir: sandbox.folder("A"),
      stateMachine: new KeyValueStore(),
    });
    sandbox.atEnd(() => node.stop());
    const nodes = [`http://127.0.0.1:${port}`];
    const client = createClient({ nodes });

    await client.put(".a/b", "1");
    await client.update(".a/b", () => "2");
    expect(await client.list(".a/")).toHaveLength(1);
    await client.put(".a/b", "3", { expireInMs: 3_600_000 });
    const { expiresAt } = (await client.get(".a/b"))!;
    await client.update(".a/b", () => "4");
    expect(await client.get(".a/b")).toHaveProperty("expiresAt", new Date(expiresAt!));
    await client.delete(".a/b");
    await Promise.all([1, 2, 3].map(async () => (await createClient({ nodes }).lock("job")).release()));
    await client.health();
    await client.leader();
    await client.status({ log: 0 });
    await (await fetch(`${nodes[0]}/metrics`)).text();

    expect(seen).toEqual(["/metrics"]);
  },
);
