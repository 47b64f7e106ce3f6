import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { writeCertificates } from "../../../cli/certs/certificate-directory.ts";
import type { MemberStatus } from "../../../shared/replica/messages.ts";
import { ask } from "../../ec2-node/tls/support.ts";
import type { Running } from "../../support/process/running.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

const flagsOf = (set: string, ca = set) =>
  `--tls-cert ${set}/node.pem --tls-key ${set}/node-key.pem --tls-ca ${ca}/ca.pem`.split(" ");

async function outcome(running: Running): Promise<string> {
  return `${(await running.ended()).code}: ${running.stdout}${running.stderr}`;
}

test("three nodes with TLS serve every CLI command, and reject a certificate from another CA", async ({
  sandbox,
}) => {
  const cli = (line: string, env = {}) =>
    outcome(sandbox.raftLite(line, line.split(" "), { env: { ...process.env, ...env } }));
  expect(await cli("certs own --hosts localhost,127.0.0.1")).toContain(flagsOf("own").join(" "));
  await writeCertificates(sandbox.folder("foreign"), ["127.0.0.1"], 30);
  const ca = readFileSync(join(sandbox.directory, "own/ca.pem"));
  const ports = await sandbox.ports(6);
  const listed = ports.slice(0, 3).map((port) => `127.0.0.1:${port}`);
  const url = `https://${listed[0]}`;
  const start = (at: number, ...words: string[]) =>
    sandbox
      .node({
        id: "ABCDEF"[at]!,
        port: ports[at]!,
        words: ["--host", "127.0.0.1", ...words],
        env: { RAFT_CHAOS: "1" },
      })
      .start();
  const members = async () => JSON.parse((await ask(`${url}/v1/members`, { ca })).body) as MemberStatus[];
  const nodes = [0, 1, 2].map((at) => start(at, "--peers", listed.join(), ...flagsOf("own")));
  await until("three members", async () => (await members()).length === 3);

  const distrusting = start(3, "--join", url, ...flagsOf("foreign"));
  await distrusting.line(/Refused the peer at https:.*: its certificate is not signed by a CA/);
  await nodes[0]!.line(/handshake with 127\.0\.0\.1 .*certificate/);
  await distrusting.kill();
  const trusting = start(4, "--join", url, ...flagsOf("foreign", "own"));
  await trusting.line(/not a node of this cluster: its certificate is not signed by a CA/);
  await nodes[0]!.line(/Refused a peer connection from 127\.0\.0\.1: its certificate is not signed/);
  start(5, "--join", listed[0]!, "--learner", ...flagsOf("own"));
  await until("F has joined", async () => (await members()).some(({ id, lag }) => id === "F" && lag === 0));
  expect((await members()).map(({ id }) => id).sort()).toEqual([..."ABCF"]);
  await trusting.kill();

  expect(
    await outcome(
      sandbox.run("curl", "curl", ["-sS", "--noproxy", "*", "--cacert", "own/ca.pem", `${url}/health`]),
    ),
  ).toMatch(/^0: .*"node":"A"/);
  const given = `--url ${url} --ca own/ca.pem`;
  for (const line of [
    `command SET x=5 ${given}`,
    `members remove F ${given}`,
    `backup file ${given}`,
    `lock job ${given} -- true`,
    `chaos reconnect B ${given}`,
  ]) {
    expect(await cli(line)).toMatch(/^0: /);
  }
  expect(await cli(`status ${listed.join()}`, { RAFT_CA: "own/ca.pem" })).toMatch(/^0: .*Leader/s);
  expect(await cli(`status ${url} ${listed[1]}`)).toMatch(/^1: .*not signed by a CA in --ca.*requires TLS/s);

  const leader = await until("a leader", async () =>
    (await members()).find(({ state }) => state === "Leader"),
  );
  await nodes["ABC".indexOf(leader.id)]!.kill();
  await until("the quick notice", () =>
    nodes.some((node) => node.count(/is gone: its port refuses connections/) > 0),
  );
});
