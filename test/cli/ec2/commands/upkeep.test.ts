import { describe, expect, test } from "vitest";
import type { RaftLiteError } from "../../../../shared/errors.ts";
import type { Deployment } from "../support/deployment.ts";
import { bundleOf } from "../support/deployment.ts";
import { ingress } from "../support/inventory.ts";
import { instanceOf, launchOf, onCloud, running } from "../support/on-cloud.ts";

/** Returns each node's addresses and data volume, which must survive the replacement of its instance. */
function places(d: Deployment): Record<string, object> {
  return Object.fromEntries(
    d.nodes.nodes().map(({ instance, launched, problem }) => [
      launched.id,
      {
        interfaceId: instance.interfaceId,
        address: d.cloud.ec2.interfaces.publicOf(instance.interfaceId)?.address,
        volumeId: launched.volumeId,
        problem,
      },
    ]),
  );
}

const installed = (d: Deployment): Set<string | undefined> =>
  new Set(d.nodes.nodes().map(({ instance }) => d.nodes.installed.get(instance.id)?.sha256));
const clients = (d: Deployment): string[] =>
  ingress(d.cloud).flatMap((rule) => /8000-8000 (\S+)$/.exec(rule)?.[1] ?? []);

/** Returns the names of the AWS operations that `run` sends. */
async function calls(d: Deployment, run: () => Promise<unknown>): Promise<string[]> {
  const before = d.cloud.calls.length;
  await run();
  return d.cloud.calls.slice(before).map(({ operation }) => operation);
}

describe("`ec2 replace`", () => {
  test("`ec2 replace` gives a node a new instance with the same addresses and data", {
    tags: "long",
  }, async () => {
    const d = await running();
    const before = places(d);
    const old = instanceOf(d, "B");
    expect((await d.replace("b")).code).toBe(0);
    expect(old.state).toBe("terminated");
    expect(places(d)).toEqual(before);
    expect((await d.up()).stdout).toContain("nothing to do");
  });

  test("each `ec2 replace` launches a new instance with a new idempotency token", {
    tags: "long",
  }, async () => {
    const d = await running();
    const seen = new Set([instanceOf(d, "B").id]);
    for (let round = 0; round < 3; round++) {
      expect((await d.replace("B")).code).toBe(0);
      seen.add(instanceOf(d, "B").id);
    }
    expect(seen.size).toBe(4);
  });

  test("`ec2 replace` needs --force if the other nodes have no majority", async () => {
    const d = await running();
    d.nodes.broken.add("A");
    const { error } = await d.replace("B");
    expect((error as RaftLiteError).code).toBe("majority-in-danger");
    expect(error?.message).toMatch(/without B: .*A is not ready \(connection refused\).*--force/);
    expect(instanceOf(d, "B").state).toBe("running");
    d.nodes.broken.delete("A");
    expect((await d.replace("B", { force: true })).code).toBe(0);
  });

  test("`ec2 replace` needs --force while another node is being replaced", async () => {
    const d = await running();
    // Kill `replace A` right after it has tagged A's instance for replacement.
    const mark = (await calls(d, () => d.replace("A"))).indexOf("CreateTags") + 1;
    const again = await running();
    again.comeBack();
    again.cloud.misbehaviour.crash = { call: mark, moment: "after" };
    await again.replace("A");
    again.comeBack();
    expect((await again.replace("B")).error?.message).toMatch(/^A is being replaced: .*replace A.*--force/);
    expect((await again.replace("A")).code).toBe(0);
    expect((await again.replace("B")).code).toBe(0);
  });

  test("`ec2 replace` does not wait for nodes that the operator cannot reach", async () => {
    const d = await running();
    d.nodes.operator = "203.0.113.99";
    const started = d.cloud.world.now;
    const { code, stdout } = await d.replace("B");
    expect(code).toBe(0);
    expect(stdout).toContain("note: no node is reachable");
    expect(stdout).toContain("Not waiting. ");
    expect(d.cloud.world.now - started).toBeLessThan(200_000);
    expect((await d.replace("B", { wait: 300 })).error?.message).toMatch(/^timed out after 300 s \(B: /);
  });

  test("`ec2 replace` rejects an unknown node id and lists the known ids", async () => {
    const d = await running();
    expect((await d.replace("D")).error?.message).toMatch(
      /"D" is not a node of this cluster: expected one of A, B, C/,
    );
  });

  test("`ec2 replace --instance-type` also changes the cluster's recorded instance type", async () => {
    const d = await running();
    expect((await d.replace("A", { instanceType: "m7i.large" })).code).toBe(0);
    expect(instanceOf(d, "A").type).toBe("m7i.large");
    expect((await d.up()).stdout).toMatch(/note: B .*is a t3\.small, not a m7i\.large/);
  });

  test("`ec2 replace` configures the new instance to join the existing cluster", async () => {
    const d = await running();
    expect(d.nodes.nodes().map(({ launched }) => launched.joins)).toEqual([false, false, false]);
    await d.replace("B");
    expect(launchOf(d, "B")).toMatchObject({
      joins: true,
      replaces: null,
      advertise: expect.stringMatching(/:8000$/),
    });
  });
});

describe("`ec2 update`", () => {
  test("`ec2 update` upgrades one node at a time, the leader last", async () => {
    const d = await running();
    d.bundle = bundleOf("second");
    expect(await d.update()).toMatchObject({ code: 0, error: null });
    expect(installed(d)).toEqual(new Set([d.bundle.sha256]));
    expect(d.nodes.installs).toEqual(["B", "C", "A"]);
    expect((await d.update()).stdout).toContain("nothing to do");
    expect((await d.up()).stdout).toContain("nothing to do");
  });

  test("`ec2 update` stops at the first node that fails to restart, and --rollback repairs that node", async () => {
    const d = await running();
    const first = d.bundle.sha256;
    d.bundle = bundleOf("second");
    d.nodes.brokenBundle = d.bundle.sha256;
    const { error } = await d.update({ wait: 60 });
    expect((error as RaftLiteError).code).toBe("update-stopped");
    expect(error?.message).toMatch(/^stopped at B .*update --rollback/);
    expect(d.nodes.installs).toEqual(["B"]);
    expect(await d.update({ rollback: true })).toMatchObject({ code: 0, error: null });
    expect(installed(d)).toEqual(new Set([first]));
  });

  test("`ec2 update --rollback` skips a version whose update failed, and returns to the last working version", async () => {
    const d = await running();
    const first = d.bundle.sha256;
    d.bundle = bundleOf("second");
    d.nodes.brokenBundle = d.bundle.sha256;
    expect((await d.update({ wait: 60 })).error).not.toBeNull();
    d.bundle = bundleOf("third");
    // The next update succeeds, because it starts with the node that is down.
    expect(await d.update()).toMatchObject({ code: 0, error: null });
    expect(await d.update({ rollback: true })).toMatchObject({ code: 0, error: null });
    expect(installed(d)).toEqual(new Set([first]));
  });

  test("`ec2 update --wait 0` still waits until all nodes are up before it updates the next node", async () => {
    const d = await running();
    d.bundle = bundleOf("second");
    expect(await d.update({ wait: 0 })).toMatchObject({ code: 0, error: null });
    expect(d.nodes.installs).toEqual(["B", "C", "A"]);
  });

  test("`ec2 update` starts with a node that is down, because the new version may fix it", async () => {
    const d = await running();
    d.bundle = bundleOf("second");
    d.nodes.broken.add("C");
    expect((await d.update({ wait: 60 })).error?.message).toMatch(/^stopped at C /);
    d.nodes.broken.delete("C");
    expect(await d.update()).toMatchObject({ code: 0, error: null });
    expect(d.nodes.installs).toEqual(["C", "B", "A"]);
  });

  test("`ec2 update` refuses to update a node while another node is down", async () => {
    const d = await running();
    d.bundle = bundleOf("second");
    d.nodes.broken.add("B").add("C");
    const { error } = await d.update();
    expect(error?.message).toMatch(
      /^stopped at B .*C is not ready \(connection refused\), and only one node may be down at a time/,
    );
    expect(d.nodes.installs).toEqual([]);
  });

  test("a replaced node gets the version that the other nodes run", async () => {
    const d = await running();
    d.bundle = bundleOf("second");
    await d.update();
    await d.replace("C");
    expect(installed(d)).toEqual(new Set([d.bundle.sha256]));
  });

  test("`ec2 update` fails if another run changed the cluster during the confirmation prompt", async () => {
    const d = await running();
    d.bundle = bundleOf("second");
    const parameter = d.cloud.ssm.parameters.get("/raft-lite/raft-lite/cluster")!;
    d.whileAsked = () => {
      parameter.value = parameter.value.replace("t3.small", "t3.medium");
    };
    const { error } = await d.update();
    expect(error?.message).toMatch(/cluster raft-lite was changed concurrently/);
    expect(parameter.value).toContain("t3.medium");
    expect((await d.update()).code).toBe(0);
    expect(parameter.value).toContain("t3.medium");
  });

  test("a rollback is refused before the first update", async () => {
    const d = await running();
    expect((await d.update({ rollback: true })).error?.message).toContain("nothing to roll back to");
  });
});

describe("`ec2 authorize`", () => {
  test("`ec2 authorize` allows the operator's new address and removes the old one", async () => {
    const d = await running();
    d.nodes.operator = "192.0.2.9";
    expect((await d.status()).code).toBe(1);
    expect((await d.authorize()).code).toBe(0);
    expect(clients(d)).toEqual(["192.0.2.9/32"]);
    expect((await d.status()).code).toBe(0);
    expect((await d.authorize()).stdout).toContain("nothing to do");
    expect((await d.up()).stdout).toContain("nothing to do");
  });

  test("`ec2 authorize --add` keeps the addresses that are already allowed", async () => {
    const d = await running();
    await d.authorize({ clientCidr: "10.0.0.0/8", add: true });
    expect(clients(d)).toEqual(["198.51.100.7/32", "10.0.0.0/8"]);
  });
});

describe("`ec2 status`", () => {
  test("`ec2 status` prints a table of instances and nodes, and exits with 1 without a quorum", async () => {
    const d = await running();
    const { code, stdout } = await d.status();
    expect(code).toBe(0);
    expect(stdout).toMatch(
      /^node +zone +instance +state +address +role +term +commit +lag +version +uptime +cost since start$/m,
    );
    expect(stdout).toMatch(/^A +us-east-1a +i-\w+ +running +https:\/\/203\.0\.113\.1:8000 +Leader +1 /m);
    d.nodes.broken.add("A").add("B");
    expect(await d.status()).toMatchObject({ code: 1, stdout: expect.stringContaining("no quorum") });
  });

  test("`ec2 status` shows no uptime or cost for a stopped instance, and keeps both fields in --json", async () => {
    const d = await running();
    instanceOf(d, "C").state = "stopped";
    d.comeBack(10 * 3_600_000);
    const { stdout } = await d.status();
    expect(stdout).toMatch(/^A .* running .* 10h \d+m +\$0\.28$/m);
    expect(stdout).toMatch(/^C .* stopped .* - +-$/m);
    expect(JSON.parse((await d.status({ json: true })).stdout).nodes[2]).toMatchObject({
      uptimeSeconds: expect.any(Number),
      usdSoFar: expect.any(Number),
    });
  });

  test("`ec2 status` fails with one line if the cluster does not exist", async () => {
    const d = onCloud();
    const { error } = await d.status();
    expect(error?.message).toMatch(/cluster raft-lite not found in us-east-1/);
  });
});

describe("`ec2 command`", () => {
  const urlOf = (d: Deployment, id: string) => {
    const { interfaceId } = instanceOf(d, id);
    return `https://${d.cloud.ec2.interfaces.publicOf(interfaceId)?.address}:8000`;
  };

  test("`ec2 command` sends to the leader, or to another node if the leader is down, and adds no output", async () => {
    const d = await running();
    expect(await d.command("SET", "x=5")).toMatchObject({ code: 0, stdout: "", stderr: "" });
    d.nodes.broken.add("A");
    expect((await d.command("GET x")).code).toBe(0);
    expect(d.sent).toEqual([
      [urlOf(d, "A"), "SET x=5"],
      [urlOf(d, "B"), "GET x"],
    ]);
  });

  test("`ec2 command` sends to the leader even if a follower responded first", async () => {
    const d = await running();
    d.nodes.followers.add("A").add("B");
    expect((await d.command("SET x=5")).code).toBe(0);
    expect(d.sent).toEqual([[urlOf(d, "C"), "SET x=5"]]);
  });

  test("`ec2 command` suggests `ec2 authorize` if no node responds", async () => {
    const d = await running();
    d.nodes.operator = "203.0.113.99";
    expect((await d.command("GET x")).error?.message).toMatch(/^no node is reachable \(A: .*ec2 authorize/);
    expect(d.sent).toEqual([]);
  });
});

describe("`ec2 logs`", () => {
  test("`ec2 logs` prints the lines of all nodes, each prefixed with the node's id", async () => {
    const d = await running();
    const { code, stdout } = await d.logs();
    expect(code).toBe(0);
    for (const id of ["A", "B", "C"]) expect(stdout).toContain(`${id}  a line of ${instanceOf(d, id).id}`);
    expect(stdout).not.toContain("cursor");
  });

  test("`ec2 logs` for one node prints its lines without a prefix", async () => {
    const d = await running();
    const { stdout } = await d.logs({ node: "b" });
    expect(stdout.split("\n")).toContain(`a line of ${instanceOf(d, "B").id}`);
    expect(stdout).not.toContain(instanceOf(d, "A").id);
  });

  test("`ec2 logs -f` prints only new lines until it is stopped", async () => {
    const d = await running();
    const following = d.logs({ node: "A", follow: true });
    await d.cloud.clock.sleep(30_000);
    d.stop.abort();
    const { code, stdout } = await following;
    expect(code).toBe(0);
    const lines = stdout.split("\n").filter((line) => line.includes(instanceOf(d, "A").id));
    expect(lines.length).toBeGreaterThan(2);
    expect(lines.map((line) => line.startsWith("a line"))).toEqual(lines.map((_, at) => at === 0));
  });

  test("`ec2 logs` fails with instance-not-managed if the instance's SSM agent has not registered yet", async () => {
    const d = await running();
    d.cloud.world.pace = { ...d.cloud.world.pace, agentMs: 3_600_000 };
    const { error } = await d.logs({ node: "A" });
    expect((error as RaftLiteError).code).toBe("instance-not-managed");
  });
});
