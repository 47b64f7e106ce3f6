import { afterEach, describe, expect, onTestFinished, test } from "vitest";
import { operatorPolicy } from "../../../../cli/ec2/aws/policies.ts";
import { Sandbox } from "../../../support/process/sandbox.ts";
import { questionsOf } from "../support/authorization.ts";
import { backupFile } from "../support/backup-file.ts";
import { bundleOf, Deployment } from "../support/deployment.ts";
import type { Policy } from "../support/iam-evaluator.ts";
import { isAllowed } from "../support/iam-evaluator.ts";
import { mockClients } from "../support/mock-clients.ts";

let mocked: ReturnType<typeof mockClients> | undefined;
afterEach(() => mocked?.restore());

/** Runs a cluster from creation to destruction. The returned deployment has recorded every AWS request. */
async function wholeLife(): Promise<Deployment> {
  const d = new Deployment();
  mocked = mockClients(d.cloud);
  expect((await d.up()).error).toBeNull();
  expect((await d.status()).error).toBeNull();
  d.bundle = bundleOf("second");
  expect((await d.update()).error).toBeNull();
  expect((await d.replace("B")).error).toBeNull();
  expect((await d.replace("C", { newNode: true })).error).toBeNull();
  d.nodes.wipe("A");
  expect((await d.replace("A", { keepId: true })).error).toBeNull();
  expect((await d.authorize({ clientCidr: "198.51.100.0/24" })).error).toBeNull();
  expect((await d.destroy({ deleteData: true })).error).toBeNull();
  return d;
}

function policyFor(d: Deployment, cluster: string): Policy {
  const { account, region } = d.cloud.world;
  return JSON.parse(operatorPolicy({ id: account, region, partition: "aws", cluster }));
}

function refused(d: Deployment, policy: Policy): string[] {
  const { account, region } = d.cloud.world;
  const lines = d.cloud.calls.flatMap((call) =>
    questionsOf(call, account, region, "raft-lite")
      .filter(({ action, resource, context }) => !isAllowed(policy, action, resource, context))
      .map(({ action, resource, context }) => `${action} ${resource} ${JSON.stringify(context)}`),
  );
  return [...new Set(lines)];
}

describe("the operator's policy", () => {
  test("the operator's policy allows every request of `up`, `status`, `update`, `replace`, `authorize` and `destroy`", async () => {
    const d = await wholeLife();
    expect(new Set(d.cloud.calls.map(({ operation }) => operation)).size).toBeGreaterThan(40);
    expect(refused(d, policyFor(d, "raft-lite"))).toEqual([]);
  });

  test("the operator's policy allows every request of `up --restore`", async () => {
    const sandbox = new Sandbox();
    onTestFinished(() => sandbox.dispose());
    const d = new Deployment();
    mocked = mockClients(d.cloud);
    expect((await d.up({ restore: await backupFile(sandbox, "monday") })).error).toBeNull();
    expect(refused(d, policyFor(d, "raft-lite"))).toEqual([]);
  });

  test("another cluster's policy allows reading this cluster's resources, but not changing them", async () => {
    const d = await wholeLife();
    const { account, region } = d.cloud.world;
    const policy = policyFor(d, "production");
    const changing = d.cloud.calls.filter(
      ({ operation, service }) => service !== "sts" && !/^(Describe|Get|Head|List)/.test(operation),
    );
    expect(changing.length).toBeGreaterThan(40);
    for (const call of changing) {
      const answers = questionsOf(call, account, region, "raft-lite").map(({ action, resource, context }) =>
        isAllowed(policy, action, resource, context),
      );
      expect(answers, `${call.service} ${call.operation}`).toContain(false);
    }
  });
});
