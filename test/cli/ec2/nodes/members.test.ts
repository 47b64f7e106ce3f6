import { describe, expect, test } from "vitest";
import type { RaftLiteError } from "../../../../shared/errors.ts";
import type { Deployment } from "../support/deployment.ts";
import { instanceOf, launchOf, onCloud, running } from "../support/on-cloud.ts";

describe("a node whose data is lost", () => {
  const dropVolume = (d: Deployment, id: string) => d.cloud.ec2.volumes.all.delete(launchOf(d, id).volumeId);
  const ids = (d: Deployment) =>
    d.nodes
      .nodes()
      .map(({ launched, problem }) => `${launched.id} ${problem}`)
      .toSorted();

  test("`ec2 replace` creates a new node for a node with lost data, and waits until it joins", {
    tags: "long",
  }, async () => {
    const d = await running();
    const b = instanceOf(d, "B");
    dropVolume(d, "B");
    const refused = (await d.up()).error as RaftLiteError;
    expect(refused).toMatchObject({
      code: "data-volume-lost",
      message: expect.stringMatching(/ ec2 replace B --region us-east-1`/),
    });
    const { code, stdout } = await d.replace("B");
    expect(code).toBe(0);
    expect(stdout).toContain("D has joined the cluster, replacing B.");
    expect(b.state).toBe("terminated");
    expect(ids(d)).toEqual(["A null", "C null", "D null"]);
    expect(launchOf(d, "D")).toMatchObject({ joins: true, replaces: "B" });
    expect(instanceOf(d, "D").zone).toBe(b.zone);
    expect(d.cloud.ec2.addresses.all.size).toBe(3);
    expect(await d.status()).toMatchObject({ code: 0, stdout: expect.stringMatching(/3 of 3 nodes follow/) });
    expect((await d.up()).stdout).toContain("nothing to do");
  });

  test("repeating `ec2 replace` changes nothing, and the old node id is never reused", async () => {
    const d = await running();
    dropVolume(d, "C");
    await d.replace("C");
    const instances = d.cloud.ec2.instances.all.size;
    expect((await d.replace("C")).stdout).toContain("D has joined the cluster, replacing C.");
    expect(d.cloud.ec2.instances.all.size).toBe(instances);
    dropVolume(d, "D");
    expect((await d.replace("D")).stdout).toContain("E has joined the cluster, replacing D.");
  });

  test("`ec2 replace --new-node` keeps the damaged volume, and no later cluster uses it", async () => {
    const d = await running();
    const { volumeId } = launchOf(d, "B");
    expect((await d.replace("B", { newNode: true })).code).toBe(0);
    expect(ids(d)).toEqual(["A null", "C null", "D null"]);
    expect((await d.destroy()).stdout).toContain(`kept: data volume ${volumeId} (unassigned`);
    expect((await d.up()).code).toBe(0);
    expect(ids(d)).toEqual(["A null", "C null", "D null"]);
  });

  test("a replacement node that never joined can itself be replaced", async () => {
    const d = await running();
    dropVolume(d, "B");
    d.nodes.broken.add("D");
    expect((await d.replace("B", { wait: 30 })).error?.message).toMatch(/^timed out after 30 s \(D: /);
    expect((await d.replace("D", { newNode: true })).code).toBe(0);
    expect(launchOf(d, "E")).toMatchObject({ joins: true, replaces: "B" });
    expect(ids(d)).toEqual(["A null", "C null", "E null"]);
  });

  test("if all instances are terminated after nodes were replaced, `ec2 up` restores the current members", async () => {
    const d = await running();
    for (const id of ["A", "B"]) expect((await d.replace(id, { newNode: true })).code).toBe(0);
    for (const { instance } of d.nodes.nodes()) {
      d.cloud.ec2.instances.end(instance, { Code: "Client.UserInitiatedShutdown", Message: "by hand" });
    }
    expect((await d.up()).code).toBe(0);
    expect(ids(d)).toEqual(["C null", "D null", "E null"]);
  });

  test("in a private cluster, `ec2 replace` queries the members through Systems Manager", async () => {
    const d = onCloud();
    expect((await d.up({ requested: { private: true } })).code).toBe(0);
    dropVolume(d, "B");
    expect((await d.replace("B")).stdout).toContain("D has joined the cluster");
  });

  test("`ec2 replace` refuses to create a new node if no other node responds with the member list", async () => {
    const d = await running();
    dropVolume(d, "B");
    d.nodes.operator = "203.0.113.99";
    const instances = d.cloud.ec2.instances.all.size;
    expect((await d.replace("B")).error).toMatchObject({
      code: "not-founded",
      message: expect.stringMatching(/no node returned the member list/),
    });
    expect(d.cloud.ec2.instances.all.size).toBe(instances);
  });
});

describe("`ec2 up --nodes 5` on a cluster of three", () => {
  test("`ec2 up --nodes 5` adds two nodes to a cluster of three, one at a time", async () => {
    const d = await running();
    const before = d.nodes.nodes().map(({ instance }) => instance.id);
    const { code, stdout } = await d.up({ requested: { nodes: 5 } });
    expect(code).toBe(0);
    expect(stdout.indexOf("wait for D")).toBeGreaterThan(0);
    expect(stdout.indexOf("wait for D")).toBeLessThan(stdout.lastIndexOf("+ instance of E"));
    expect(d.nodes.nodes().map(({ instance }) => instance.id)).toEqual([
      ...before,
      expect.any(String),
      expect.any(String),
    ]);
    for (const id of ["D", "E"]) expect(launchOf(d, id)).toMatchObject({ joins: true, replaces: null });
    expect(await d.status()).toMatchObject({ code: 0, stdout: expect.stringMatching(/5 of 5 nodes follow/) });
    expect((await d.up({ requested: { nodes: 5 } })).stdout).toContain("nothing to do");
    expect((await d.up({ requested: { nodes: 3 } })).error?.message).toMatch(
      /has 5 nodes, and nodes cannot be removed/,
    );
  });

  test("`ec2 up` refuses to add nodes until all of the cluster's initial members have joined", async () => {
    const d = onCloud();
    d.nodes.broken.add("C");
    await d.up({ wait: 0 });
    await d.cloud.clock.sleep(60_000);
    expect((await d.up({ requested: { nodes: 5 } })).error).toMatchObject({
      code: "not-founded",
      message: expect.stringMatching(/C never joined the cluster/),
    });
  });
});
