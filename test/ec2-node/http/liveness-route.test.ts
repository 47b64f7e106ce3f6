import { expect } from "vitest";
import { listen } from "../../../ec2-node/http/server.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import { call } from "../../support/process/http.ts";
import { test } from "../../support/process/sandbox-test.ts";

const LOCAL = { id: "A", host: "127.0.0.1", port: 0 };
const ALIVE = { status: 200, text: expect.stringContaining('{"ok":true,"node":"A"}') };

test.for(["peers", "join"])(
  "/livez responds without a token while the nodes listed in %s are down",
  { tags: "long" },
  async (option, { sandbox }) => {
    const absent = (await sandbox.ports(2)).map((port) => `127.0.0.1:${port}`);
    await using node = await startNode({
      ...LOCAL,
      clientPort: 0,
      dataDir: sandbox.folder("A"),
      token: "sesame",
      [option]: absent,
    });
    expect((await call(`${node.url}/health`)).status).toBe(503);
    expect(await call(`${node.url}/livez`)).toMatchObject(ALIVE);
    expect(await call(`http://127.0.0.1:${node.clientPort}/livez?token=wrong`)).toMatchObject(ALIVE);
    expect((await call(`${node.url}/livez`, { method: "HEAD" })).status).toBe(200);
  },
);

test("an application's own /livez route serves authenticated requests, unless that route returns 404", {
  tags: "long",
}, async ({ sandbox }) => {
  let status = 503;
  await using node = await startNode({
    ...LOCAL,
    dataDir: sandbox.folder("A"),
    token: "sesame",
    fetch: () => new Response("mine", { status }),
  });
  for (const method of ["GET", "POST"])
    expect(await call(`${node.url}/livez?token=sesame`, { method })).toMatchObject({ status, text: "mine" });
  expect(await call(`${node.url}/livez`)).toMatchObject(ALIVE);
  status = 404;
  expect(await call(`${node.url}/livez?token=sesame`)).toMatchObject(ALIVE);
});

test("/livez responds even when the server has reached its connection limit", async ({ sandbox }) => {
  const server = await listen({ ...LOCAL, maxConnections: 0, handler: async () => new Response("served") });
  sandbox.atEnd(() => server.close(0));
  expect((await call(`${server.url}/health`)).status).toBe(503);
  expect((await call(`${server.url}/livez`)).text).toBe("served");
});

test("/livez returns 200 while a node with `autoJoin` waits for its peers", { tags: "long" }, async ({
  sandbox,
}) => {
  const peers = (await sandbox.ports(3)).map((port) => `127.0.0.1:${port}`);
  await using node = await startNode({ ...LOCAL, dataDir: sandbox.folder("A"), peers, autoJoin: true });
  expect((await call(`${node.url}/health`)).status).toBe(503);
  expect(await call(`${node.url}/livez`)).toMatchObject(ALIVE);
});
