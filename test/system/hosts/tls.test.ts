import { expect, onTestFailed, test } from "vitest";
import { createCa, issueCertificate } from "../../../cli/certs/issue.ts";
import { CA_FILE, CERTIFICATE_FILE } from "../../../cli/ec2/plan/names.ts";
import { FETCH_SECRET_LINE, userData } from "../../../cli/ec2/plan/user-data.ts";
import { until } from "../../support/until.ts";
import { whyNoHosts } from "./support/allowed.ts";
import { HostsHarness } from "./support/harness.ts";
import type { HostNode } from "./support/host-node.ts";

test.skipIf(whyNoHosts() !== null)(
  "two hosts get their certificate from SSM, and a new one later",
  async () => {
    const harness = await HostsHarness.set();
    await using sandbox = harness.sandbox;
    onTestFailed(() => console.error(sandbox.transcript()));
    const [a, b] = harness.cluster.nodes as [HostNode, HostNode];
    const certificateParameter = "/raft-lite/lab/certificate";
    const ca = await createCa();
    const issue = async () => {
      const { key, cert } = await issueCertificate(
        ca,
        ["127.0.0.1", a.launch.privateAddress, b.launch.privateAddress],
        30,
      );
      harness.cloud.setParameter(certificateParameter, key + cert + ca.cert);
    };
    await issue();
    await Promise.all(
      [a, b].map(async (node) => {
        const volume = await harness.createVolume();
        node.place(await harness.boot(node));
        await node.host.attach(volume, "id");
        const outcome = await node.host.firstStart(
          userData({ ...node.launch, volumeId: volume.id, certificateParameter }),
        );
        expect(outcome.code, outcome.output).toBe(0);
      }),
    );
    const post = (url: string) =>
      a.host.outputOf("curl", "-sS", "--cacert", CA_FILE, "-d", '{"cmd":"SET x=5"}', url);
    await until("a write", async () => (await post("https://127.0.0.1:8000/command")).includes('"ok":true'));
    expect(await post(`https://${b.launch.privateAddress}:7000/raft`)).toContain("certificate-refused");
    expect(await a.host.outputOf("stat", "--format=%a %U %G", CERTIFICATE_FILE)).toBe("440 root raft-lite\n");
    expect(a.host.read(CA_FILE).trim()).toBe(ca.cert.trim());

    await issue();
    await a.host.outputOf("sh", "-c", FETCH_SECRET_LINE);
    await until("the renewal", () => a.lines.some((line) => line.includes("Reloaded the TLS files")));
  },
  120_000,
);
