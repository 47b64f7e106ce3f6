import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { writeCertificates } from "../../../cli/certs/certificate-directory.ts";
import type { MemberStatus } from "../../../shared/replica/messages.ts";
import { ask } from "../../ec2-node/tls/support.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

const TOKEN = "a-token-for-the-clients-of-this-test";

test("identically configured auto-join nodes form, grow and repair a cluster with TLS, a secret and a token", async ({
  sandbox,
}) => {
  await writeCertificates(sandbox.folder("tls"), ["127.0.0.1"], 30);
  writeFileSync(join(sandbox.directory, "token"), TOKEN, { mode: 0o600 });
  const ca = readFileSync(join(sandbox.directory, "tls/ca.pem"));
  const ports = await sandbox.ports(4);
  const env = {
    RAFT_HOST: "127.0.0.1",
    RAFT_PEERS: ports
      .slice(0, 3)
      .map((port) => `127.0.0.1:${port}`)
      .join(),
    RAFT_AUTO_JOIN: "1",
    RAFT_SECRET: "a-secret-for-the-nodes-of-this-test",
    RAFT_TOKEN_FILE: "token",
    RAFT_TLS_CERT: "tls/node.pem",
    RAFT_TLS_KEY: "tls/node-key.pem",
    RAFT_TLS_CA: "tls/ca.pem",
  };
  const nodeAt = (at: number, other = {}) =>
    sandbox.node({ id: "ABCD"[at]!, port: ports[at]!, words: [], env: { ...env, ...other } });
  const call = (at: number, path: string, method = "GET") =>
    ask(`https://127.0.0.1:${ports[at]}${path}`, {
      ca,
      method,
      headers: { authorization: `Bearer ${TOKEN}` },
    });
  const untilFourVoters = () =>
    until("four voters", async () => {
      const members = JSON.parse((await call(2, "/v1/members")).body) as MemberStatus[];
      return members.filter(({ role }) => role === "voter").length === 4;
    });

  const [first] = [0, 1, 3].map((at) => nodeAt(at).start());
  const stranger = nodeAt(2, { RAFT_SECRET: "the-secret-of-quite-another-cluster" });
  stranger.start();
  await first!.line(/is waiting: no cluster was found.*refuses this node/);
  expect(await call(0, "/health")).toMatchObject({
    status: 503,
    body: expect.stringContaining("is waiting"),
  });
  expect((await call(0, "/livez")).status).toBe(200);
  expect(await stranger.stop("SIGTERM")).toMatchObject({ code: 0 });

  const third = nodeAt(2);
  third.start();
  await untilFourVoters();
  expect((await call(3, "/v1/kv/x", "PUT")).status).toBe(200);

  await third.stop();
  third.wipe();
  const [advice] = /members remove C .*/.exec(await third.start().line(/members remove C --url/))!;
  const removal = sandbox.raftLite("removal", `${advice} --ca tls/ca.pem --token-file token`.split(" "));
  expect(await removal.ended()).toMatchObject({ code: 0 });
  await untilFourVoters();
  expect((await call(2, "/v1/kv/x")).status).toBe(200);
});
