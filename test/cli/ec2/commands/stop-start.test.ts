import { expect, test } from "vitest";
import { bundleOf } from "../support/deployment.ts";
import { instanceOf, onCloud, running } from "../support/on-cloud.ts";

test("stop leader stops the leader, status names the way back, and start takes it", async () => {
  const deployment = await running();
  const stopped = await deployment.ec2("stop", "Leader", "--json");
  expect(JSON.parse(stopped.stdout)).toMatchObject({ node: "A", wasLeader: true });
  expect([...deployment.nodes.stopped]).toEqual(["A"]);
  expect((await deployment.status()).stdout).toMatch(/if A was stopped, run `.* ec2 start A /);
  expect((await deployment.ec2("start")).stdout).toContain("Started A: ");
  expect((await deployment.ec2("start")).stdout).toContain("No node is stopped.");
  expect((await deployment.ec2("start", "a")).stdout).toContain("A is already running.");
});

test("stop refuses to leave no majority unless forced, and start does not wait for one", async () => {
  const deployment = await running();
  expect((await deployment.ec2("stop", "b")).code).toBe(0);
  expect((await deployment.ec2("stop", "B")).code).toBe(0);
  expect((await deployment.ec2("stop", "C")).error).toMatchObject({ code: "majority-in-danger" });
  expect([...deployment.nodes.stopped]).toEqual(["B"]);
  expect((await deployment.ec2("stop", "C", "--force")).code).toBe(0);
  expect((await deployment.ec2("stop", "leader", "--force")).error).toMatchObject({
    code: "no-leader",
  });
  expect((await deployment.ec2("stop", "A", "--force")).code).toBe(0);
  expect((await deployment.ec2("start", "B")).stdout).toContain("Started B: no quorum");
  expect(JSON.parse((await deployment.ec2("start", "--json")).stdout).started).toEqual(["A", "C"]);
});

test("start leaves a restart timer alone, because its crash may still be on the way", async () => {
  const deployment = await running();
  await deployment.ec2("start", "A");
  const sent = deployment.cloud.calls.findLast(({ operation }) => operation === "SendCommand")!;
  expect(JSON.stringify(sent.input)).toMatch(/^(?!.*timer).*systemctl start/);
});

test("five nodes may lose two", async () => {
  const deployment = onCloud();
  await deployment.up({ requested: { nodes: 5 } });
  const codes = [];
  for (const node of "ABC") codes.push((await deployment.ec2("stop", node)).code);
  expect(codes).toEqual([0, 0, null]);
});

test("stop refuses when no node answers here, and an unknown node is wrong usage", async () => {
  const deployment = await running();
  expect((await deployment.ec2("stop", "Z")).error?.message).toContain("expected one of A, B, C");
  deployment.nodes.operator = "198.51.100.99";
  expect((await deployment.ec2("stop", "A")).error?.message).toContain("ec2 authorize");
  expect(deployment.nodes.stopped.size).toBe(0);
});

test("start starts the others if one instance is gone, and says when a node does not come back", async () => {
  const deployment = await running();
  for (const node of "AB") await deployment.ec2("stop", node, "--force");
  instanceOf(deployment, "A").state = "stopped";
  expect((await deployment.ec2("start")).error?.message).toContain("A has no running instance");
  expect([...deployment.nodes.stopped]).toEqual(["A"]);
  await deployment.ec2("stop", "B", "--force");
  deployment.nodes.broken.add("B");
  expect((await deployment.ec2("start", "B")).error?.message).toContain("ec2 logs --node B");
});

test("an update starts a stopped node", async () => {
  const deployment = await running();
  await deployment.ec2("stop", "C");
  deployment.bundle = bundleOf("second");
  expect((await deployment.update()).code).toBe(0);
  expect(deployment.nodes.installs[0]).toBe("C");
});

test.each([
  [{ nodes: 5 as const }, "has 5 nodes"],
  [{ private: true }, "was created with --private"],
])("lab refuses a cluster of %o before it sends a script", async (requested, why) => {
  const deployment = onCloud();
  await deployment.up({ requested, wait: 0 });
  expect((await deployment.ec2("lab", "--out", "unused", "--yes")).error?.message).toContain(why);
  expect(deployment.cloud.ssm.commands.sent.size).toBe(0);
});
