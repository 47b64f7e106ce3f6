import { expect, test, vi } from "vitest";
import type { UpOptions } from "../../../../cli/ec2/commands/up.ts";
import { up } from "../../../../cli/ec2/commands/up.ts";
import type { Tools } from "../../../../cli/ec2/context/tools.ts";
import type { Deployment, Run } from "../support/deployment.ts";
import { ingress } from "../support/inventory.ts";
import { instanceOf, onCloud, running } from "../support/on-cloud.ts";

/** `ec2 up` on an existing cluster, from another address than the first time. */

const NEW_ADDRESS = "192.0.2.9";
const NOTE =
  /^note: your address 192\.0\.2\.9\/32 cannot connect .* \(allowed: 198\.51\.100\.7\/32\): run `([^`]+)`/m;

function upWith(
  d: Deployment,
  operatorCidr: Tools["operatorCidr"],
  options: Partial<UpOptions> = {},
): Promise<Run> {
  const all = { requested: {}, yes: true, wait: 300, ...options };
  return d.run<UpOptions>((given, tools) => up(given, { ...tools, operatorCidr }), all);
}

test("`ec2 up` admits no new address, and names the command that does", async () => {
  const d = await running();
  const before = ingress(d.cloud);
  d.nodes.operator = NEW_ADDRESS;
  const { code, stdout } = await d.up();
  expect(code).toBe(0);
  expect(stdout).toMatch(NOTE);
  expect(ingress(d.cloud)).toEqual(before);
  await d.type(NOTE.exec(stdout)![1]!);
  expect((await d.status()).code).toBe(0);
  expect((await d.up()).stdout).not.toContain("note:");
});

test("the note comes before the plan that starts a stopped instance", async () => {
  const d = await running();
  instanceOf(d, "A").state = "stopped";
  d.nodes.operator = NEW_ADDRESS;
  const [beforePlan, plan] = (await d.up({ wait: 0 })).stdout.split("Steps:");
  expect(beforePlan).toMatch(NOTE);
  expect(plan).toContain("~ stopped instance of");
});

test("with --json the note goes to stderr, and the document is unchanged", async () => {
  const d = await running();
  const before = await d.up({ json: true });
  d.nodes.operator = NEW_ADDRESS;
  expect(await d.up({ json: true })).toMatchObject({
    stdout: before.stdout,
    stderr: expect.stringMatching(NOTE),
  });
});

test.each([
  ["tcp", 8000, 8000, false],
  ["tcp", 7000, 9000, false],
  ["-1", -1, -1, false],
  ["tcp", 22, 22, true],
  ["udp", 8000, 8000, true],
])("a rule for the caller's block and %s %s-%s: noted is %s", async (protocol, fromPort, toPort, isNoted) => {
  const d = await running();
  const group = [...d.cloud.ec2.network.groups.values()].find(({ name }) => name !== "default");
  group!.rules.push({ protocol, fromPort, toPort, source: "192.0.2.0/24", description: "" });
  d.nodes.operator = NEW_ADDRESS;
  expect((await d.up()).stdout.includes("cannot connect to the nodes")).toBe(isNoted);
});

test("`ec2 up` repairs the cluster although the look-up of the address fails", async () => {
  const d = await running();
  instanceOf(d, "A").state = "stopped";
  const lookUp = vi.fn(() => Promise.reject(new Error("no answer")));
  const { code, stdout } = await upWith(d, lookUp);
  expect(lookUp).toHaveBeenCalledOnce();
  expect(code).toBe(0);
  expect(stdout).not.toMatch(/FAILED|note:/);
  expect(instanceOf(d, "A").state).toBe("running");
});

test.each<[string, Partial<UpOptions>, Partial<UpOptions>]>([
  ["for a private cluster", { requested: { private: true } }, {}],
  ["for a cluster that is open to all", { clientCidr: "0.0.0.0/0" }, {}],
  ["with given blocks", {}, { clientCidr: "10.0.0.0/8" }],
])("`ec2 up` does not look up the address %s", async (_, first, second) => {
  const d = onCloud();
  await d.up(first);
  const lookUp = vi.fn(() => Promise.resolve(`${NEW_ADDRESS}/32`));
  expect((await upWith(d, lookUp, second)).code).toBe(0);
  expect(lookUp).not.toHaveBeenCalled();
});
