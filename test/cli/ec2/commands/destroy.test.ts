import { describe, expect, test } from "vitest";
import { inventory } from "../support/inventory.ts";
import { onCloud } from "../support/on-cloud.ts";

describe("`ec2 destroy`", () => {
  test("`ec2 destroy` keeps and lists the data volumes, and a second run does nothing", async () => {
    const d = onCloud();
    await d.up();
    const { code, stdout } = await d.destroy();
    expect(code).toBe(0);
    expect(stdout.match(/^kept: data volume vol-\w+ \([ABC], 10 GB, us-east-1[abc]\)/gm)).toHaveLength(3);
    expect(stdout).toContain("nothing tagged raft-cluster=raft-lite is left except the data volumes");
    expect(inventory(d.cloud).map(({ kind, state }) => `${kind} ${state}`)).toEqual([
      "parameter SecureString",
      ...Array(3).fill("volume available"),
    ]);
    expect(await d.destroy()).toMatchObject({ code: 0, stdout: expect.stringContaining("nothing to do") });
    expect(await d.destroy({ deleteData: true })).toMatchObject({ code: 0 });
    expect(inventory(d.cloud)).toEqual([]);
  });

  test("after `ec2 destroy`, `ec2 up` reattaches each kept volume to its original node", async () => {
    const d = onCloud();
    await d.up();
    const owners = new Map(d.nodes.disks);
    await d.destroy();
    expect((await d.up()).code).toBe(0);
    expect(d.nodes.nodes().map(({ problem }) => problem)).toEqual([null, null, null]);
    for (const { launched } of d.nodes.nodes()) expect(owners.get(launched.volumeId)).toBe(launched.id);
    expect(d.nodes.disks).toEqual(owners);
  });

  test("`ec2 up` rejects a --data-gb that differs from the size of the kept volumes", async () => {
    const d = onCloud();
    await d.up();
    await d.destroy();
    const { error } = await d.up({ requested: { dataGb: 50 } });
    expect(error?.message).toMatch(/with this name left data volumes of 10 GB.*omit --data-gb/);
    expect((await d.up({ requested: { dataGb: 10 } })).code).toBe(0);
  });

  test("`ec2 up` fails if only some of the nodes have a kept volume", async () => {
    const d = onCloud();
    await d.up();
    await d.destroy();
    const [first] = d.cloud.ec2.volumes.all.keys();
    d.cloud.ec2.volumes.all.delete(first!);
    const { error } = await d.up();
    expect(error?.message).toMatch(/with this name left the data volumes .*--delete-data/);
  });

  test("`ec2 destroy` asks for confirmation and changes nothing if declined", async () => {
    const d = onCloud();
    await d.up({ yes: true });
    const before = inventory(d.cloud);
    d.answer = false;
    expect(await d.destroy()).toMatchObject({ code: 1 });
    expect(d.questions).toEqual(["Delete these resources?"]);
    expect(inventory(d.cloud)).toEqual(before);
  });

  test("`ec2 destroy` waits for network interfaces and the security group to be released", async () => {
    const d = onCloud({ pace: { terminateMs: 80_000, interfaceFreeMs: 60_000, groupFreeMs: 60_000 } });
    await d.up();
    expect((await d.destroy({ deleteData: true })).error).toBeNull();
    expect(inventory(d.cloud)).toEqual([]);
  });

  test("`ec2 destroy` reports a security group that is still in use, and a later run deletes it", async () => {
    const d = onCloud();
    await d.up();
    const { network, interfaces } = d.cloud.ec2;
    const [group] = [...network.groups.values()].filter(({ name }) => name !== "default");
    const [own] = interfaces.all.values();
    const foreign = {
      ...own!,
      ...d.cloud.world.resource("eni", new Map()),
      attachment: null,
      groups: [group!.id],
    };
    interfaces.all.set(foreign.id, foreign);
    const { error, stdout } = await d.destroy();
    expect(error?.message).toContain("DependencyViolation");
    expect(stdout).toMatch(/\d+ of \d+ steps completed.*ec2 destroy --region us-east-1.* to resume/);
    interfaces.all.delete(foreign.id);
    expect(await d.destroy()).toMatchObject({ code: 0 });
  });

  test("`ec2 destroy` deletes all bundles in the bucket", async () => {
    const d = onCloud();
    await d.up();
    const [bucket] = d.cloud.s3.buckets.values();
    const [stored] = bucket!.objects.values();
    for (let index = 0; index < 20; index++) bucket!.objects.set(`bundles/${index}`, stored!);
    expect(await d.destroy({ deleteData: true })).toMatchObject({ code: 0 });
    expect(inventory(d.cloud)).toEqual([]);
  });

  test("`ec2 destroy` does nothing if there is no cluster", async () => {
    const d = onCloud();
    expect(await d.destroy()).toMatchObject({
      code: 0,
      stdout: expect.stringContaining("nothing to do: nothing tagged raft-cluster=raft-lite is left"),
    });
  });
});
