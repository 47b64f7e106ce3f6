import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { expect } from "vitest";
import { startNode } from "../../../ec2-node/start-node.ts";
import { call } from "../../support/process/http.ts";
import type { Sandbox } from "../../support/process/sandbox.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

async function health(
  sandbox: Sandbox,
  words: readonly string[],
  variables: NodeJS.ProcessEnv = {},
): Promise<string> {
  const running = sandbox.raftLite("health", ["health", ...words], { env: { ...process.env, ...variables } });
  return `${(await running.ended()).code}: ${running.stdout}${running.stderr}`.trim();
}

test("`raft-lite health` reports only the given node, with the reason if it is unhealthy", {
  tags: "long",
}, async ({ sandbox }) => {
  const absent = `127.0.0.1:${(await sandbox.ports(1))[0]}`;
  const options = (id: string) => ({ id, host: "127.0.0.1", port: 0, dataDir: sandbox.folder(id) });
  await using well = await startNode(options("A"));
  await using waiting = await startNode({ ...options("B"), peers: [absent] });
  await well.execute("SET x=1");
  const variables = { RAFT_ADDRESS: well.url };
  expect(await health(sandbox, [], variables)).toBe("0: A is healthy");
  const said = await health(sandbox, ["--url", waiting.url], variables);
  expect(said).toContain(`1: raft-lite: ${JSON.parse((await call(`${waiting.url}/health`)).text).reason}`);
  expect(await health(sandbox, [absent], variables)).toContain(`1: raft-lite: cannot reach ${absent}`);
  expect(await health(sandbox, ["--url", `${absent},${well.url}`])).toMatch(/^2: .*checks only one node/);
});

test("`raft-lite health` finds a TLS node from its environment variables, and verifies the certificate of a given URL", {
  tags: "long",
}, async ({ sandbox }) => {
  const [port, absent] = await sandbox.ports(2);
  await sandbox.raftLite("certs", ["certs", "tls", "--hosts", "node.test"]).ended();
  writeFileSync(join(sandbox.directory, "tokens"), "admin sesame-sesame-sesame-sesame all\n");
  const env = {
    ...process.env,
    RAFT_ID: "A",
    RAFT_HOST: "127.0.0.1",
    RAFT_PORT: String(port),
    RAFT_TOKEN_FILE: "tokens",
    RAFT_TLS_CERT: "tls/node.pem",
    RAFT_TLS_KEY: "tls/node-key.pem",
    RAFT_TLS_CA: "tls/ca.pem",
    RAFT_ADDRESS: `127.0.0.1:${absent}`,
  };
  await sandbox.raftLite("A", ["node"], { env }).line(/Became Leader/);
  await until("the node is healthy", async () => (await health(sandbox, [], env)) === "0: A is healthy");
  expect(await health(sandbox, [`127.0.0.1:${port}`, "--ca", "tls/ca.pem"], env)).toMatch(
    /^1: .*is not for 127/,
  );
});

test("`health` sends a given token, and gives up on a server that does not answer", { tags: "long" }, async ({
  sandbox,
}) => {
  const [port] = await sandbox.ports(1);
  const tokens: unknown[] = [];
  const server = createServer(({ headers }) => tokens.push(headers.authorization));
  sandbox.atEnd(() => server.close());
  await once(server.listen(port, "127.0.0.1"), "listening");
  writeFileSync(join(sandbox.directory, "token"), "sesame");
  expect(await health(sandbox, [`127.0.0.1:${port}`, "--token-file", "token"])).toMatch(
    /^1: .*no response within/,
  );
  expect(tokens).toEqual(["Bearer sesame"]);
});
