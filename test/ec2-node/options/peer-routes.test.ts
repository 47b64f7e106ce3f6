import { once } from "node:events";
import { existsSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { join } from "node:path";
import { expect } from "vitest";
import { readProcessSettings } from "../../../cli/node/process-settings.ts";
import { PEER_PROTOCOL } from "../../../ec2-node/peers/peer-frames.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import { readStartNodeOptions } from "../../../ec2-node/start-node-options.ts";
import { createClient } from "../../../shared/client/client.ts";
import { defineStateMachine } from "../../../shared/programs/define-state-machine.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

const token = "the-token-of-this-test-cluster";
const secret = "the-secret-of-this-test-cluster";
const peers = ["127.0.0.1:1"];
const files = { certFile: "node.pem", keyFile: "key.pem" };

const place = (sandbox: Sandbox, id: string) => ({ id, port: 0, dataDir: join(sandbox.directory, id) });

test.for([
  [{ peers }, false],
  [{ join: peers }, false],
  [{ peers, tls: files }, false],
  [{ peers, tls: { ...files, caFile: "ca.pem", optional: true } }, false],
  [{ peers, tls: { ...files, caFile: "ca.pem" } }, true],
  [{ peers, secret }, true],
  [{ peers, clientPort: 9000 }, true],
  [{}, true],
] as const)("tokens with %j are accepted: %s", ([options, isAccepted], { sandbox }) => {
  const given: Partial<Parameters<typeof readStartNodeOptions>[0]> = options;
  const tokenFile = join(sandbox.directory, "token");
  writeFileSync(tokenFile, token, { mode: 0o600 });
  const { tls, clientPort } = given;
  const flags = {
    ...{ id: "A", port: "8000", log: "text", tokenFile, peers: given.peers, join: given.join },
    ...{ tlsCert: tls?.certFile, tlsKey: tls?.keyFile, tlsCa: tls?.caFile, tlsOptional: tls?.optional },
    clientPort: clientPort?.toString(),
  };
  for (const read of [
    () => readStartNodeOptions({ id: "A", dataDir: "data", token, ...given }),
    () => readProcessSettings(flags, given.secret === undefined ? {} : { RAFT_SECRET: secret }),
  ]) {
    if (isAccepted) expect(read()).toMatchObject({ token, isProtected: false });
    else expect(read).toThrow(/needs a cluster secret.*--secret-file.*--tls-ca.*--client-port/);
  }
});

test("startNode names its own options, and creates nothing", async ({ sandbox }) => {
  const options = { ...place(sandbox, "A"), token, peers };
  await expect(startNode(options)).rejects.toThrow(/the secret option.*the tls.caFile option/);
  expect(existsSync(options.dataDir)).toBe(false);
});

test("a single node with tokens tells a joiner to set a secret, and needs it once it has members", {
  tags: "long",
}, async ({ sandbox }) => {
  const lines: string[] = [];
  const start = (url: string, more = {}) =>
    startNode({ ...place(sandbox, "B"), join: [url], log: (line) => lines.push(line), ...more });
  {
    await using a = await startNode({ ...place(sandbox, "A"), token });
    const reply = await fetch(`${a.url}/appendEntries`, { method: "POST", body: "{}" });
    expect(await reply.json()).toMatchObject({ status: 403, code: "raft-routes-closed" });
    const headers = { connection: "upgrade", upgrade: PEER_PROTOCOL };
    const upgrade = request(`${a.url}/raft`, { agent: false, headers }).end();
    const [declined] = await Promise.race([once(upgrade, "response"), once(upgrade, "upgrade")]);
    declined.socket.destroy();
    expect(declined.statusCode).toBe(405);
    await using _b = await start(a.url);
    await until("B is told", () => lines.some((line) => /refuses this node.*--secret-file/.test(line)));
  }
  {
    await using a = await startNode({ ...place(sandbox, "A"), token, secret });
    await using _b = await start(a.url, { secret });
    await until("B has joined", () => lines.some((line) => line.includes("Joined the cluster")));
  }
  await expect(startNode({ ...place(sandbox, "A"), token })).rejects.toThrow("needs a cluster secret");
});

test("a node with tokens logs no value and no argument", { tags: "long" }, async ({ sandbox }) => {
  const lines: string[] = [];
  const log = (line: string) => lines.push(line);
  await using store = await startNode({ ...place(sandbox, "A"), token, log });
  const client = createClient({ nodes: [store.url], token });
  await client.command("SET pin=hunter2");
  await client.command("CAS pin hunter2 hunter33");
  await client.put("other", "hunter4");
  const machine = defineStateMachine({
    initial: () => ({}),
    commands: { remember: (_, _text: string) => {} },
  });
  await using own = await startNode({ ...place(sandbox, "B"), token, log, stateMachine: machine.create() });
  await own.execute(machine.commands.remember("hunter5"));
  expect(lines.filter((line) => line.includes("Apply"))).toEqual([
    "[Node A] Apply → SET pin (7 bytes)",
    "[Node A] Apply → CAS pin (8 bytes)",
    "[Node A] Apply → PUT other (7 bytes)",
    "[Node B] Apply → remember (9 bytes)",
  ]);
  expect(lines.join()).not.toContain("hunter");
});
