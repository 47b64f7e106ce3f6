import { X509Certificate } from "node:crypto";
import { expect, test, vi } from "vitest";
import type { Deployment } from "../support/deployment.ts";
import { instanceOf, onCloud, running } from "../support/on-cloud.ts";

const PARAMETERS = "/raft-lite/raft-lite";
const DAY_MS = 86_400_000;
const schemes = (d: Deployment) => [...new Set(d.nodes.nodes().map(({ launched }) => launched.scheme))];

test("private keys are stored only in encrypted parameters, and no instance may read the CA's key", async () => {
  const d = onCloud();
  const shown = (await d.up()).stdout + (await d.ca()).stdout;
  const { userData, profile } = instanceOf(d, "A");
  const [ca, node] = ["ca", "certificate"].map(
    (name) => d.cloud.ssm.parameters.get(`${PARAMETERS}/${name}`)!,
  );
  expect([ca!.type, node!.type]).toEqual(["SecureString", "SecureString"]);
  expect(shown + userData).not.toContain("PRIVATE KEY");
  expect(node!.value).not.toContain(ca!.value.split("\n")[2]);
  expect(d.cloud.iam.policiesOf(profile!).join()).not.toContain(`${PARAMETERS}/ca`);
  const printed = new X509Certificate((await d.ca()).stdout);
  expect(new X509Certificate(node!.value).verify(printed.publicKey)).toBe(true);
});

test("replacing and adding nodes keeps the same CA", async () => {
  const d = await running();
  const { stdout } = await d.ca();
  expect(await d.replace("B", { newNode: true })).toMatchObject({ code: 0 });
  expect(await d.up({ requested: { nodes: 5 } })).toMatchObject({ code: 0 });
  expect([schemes(d), (await d.ca()).stdout]).toEqual([["https"], stdout]);
});

test.each(["certificate", "ca"])(
  "`ec2 up` recreates a deleted %s parameter and updates the running nodes",
  async (name) => {
    const d = await running();
    d.cloud.ssm.parameters.delete(`${PARAMETERS}/${name}`);
    expect(await d.up()).toMatchObject({ code: 0 });
    expect(d.cloud.calls.filter(({ operation }) => operation === "SendCommand")).toHaveLength(3);
    expect((await d.up()).stdout).toContain("nothing to do");
  },
);

test("a cluster that an earlier release created without TLS stays without TLS", async () => {
  const made = (await running()).cloud.ssm.parameters.get(`${PARAMETERS}/cluster`)!;
  const d = onCloud();
  d.cloud.ssm.parameters.set(made.name, { ...made, value: made.value.replace('"hasTls":true,', "") });
  expect(await d.up()).toMatchObject({ code: 0 });
  expect(await d.replace("B")).toMatchObject({ code: 0 });
  expect(await d.up({ requested: { nodes: 5 } })).toMatchObject({ code: 0 });
  expect([schemes(d), d.cloud.ssm.parameters.size]).toEqual([["http"], 3]);
  expect((await d.ca()).error?.message).toContain("created without TLS");
});

test("the certificate is valid for 825 days, the limit of macOS, and `ec2 up` renews it in its last year", async () => {
  const d = await running();
  const { validFromDate, validToDate } = new X509Certificate(
    d.cloud.ssm.parameters.get(`${PARAMETERS}/certificate`)!.value,
  );
  expect(Math.ceil((Number(validToDate) - Number(validFromDate)) / DAY_MS)).toBe(825);
  const now = vi.spyOn(Date, "now").mockReturnValue(Number(validToDate) - 366 * DAY_MS);
  expect((await d.status()).stdout).not.toContain("certificate");
  now.mockReturnValue(Number(validToDate) - 364 * DAY_MS);
  expect((await d.status()).stdout).toMatch(
    /certificate expires on \d{4}-\d\d-\d\d\. Run .* up.* to renew it/,
  );
  expect(await d.up()).toMatchObject({ code: 0 });
  expect(d.cloud.calls.filter(({ operation }) => operation === "SendCommand")).toHaveLength(3);
  expect((await d.up()).stdout).toContain("nothing to do");
});

test("a certificate renewal that was interrupted before it reached the nodes is repeated", async () => {
  const d = await running();
  const name = `${PARAMETERS}/certificate`;
  const { parameters } = d.cloud.ssm;
  parameters.delete(name);
  let first = "";
  vi.spyOn(parameters, "set").mockImplementationOnce((key, parameter) => {
    first = parameter.value;
    return Map.prototype.set.call(parameters, key, parameter);
  });
  await d.up();
  parameters.get(name)!.value = first;
  await d.up();
  expect(d.cloud.calls.filter(({ operation }) => operation === "SendCommand")).toHaveLength(6);
  expect((await d.up()).stdout).toContain("nothing to do");
});
