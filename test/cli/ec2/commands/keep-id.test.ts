import { describe, expect, test } from "vitest";
import { ec2Command } from "../../../../cli/commands/ec2-command.ts";
import { REPLACED_TAG } from "../../../../cli/ec2/plan/names.ts";
import { commandLine } from "../../../../cli/support/terminal/shell-text.ts";
import type { Deployment } from "../support/deployment.ts";
import { instanceOf, launchOf, onCloud, running } from "../support/on-cloud.ts";

const KEEP = { keepId: true };
const LINE = `\`${commandLine(["ec2", "replace", "B", "--keep-id", "--region"])} `;

const dropVolume = (d: Deployment, id: string) => d.cloud.ec2.volumes.all.delete(launchOf(d, id).volumeId);
const end = (d: Deployment, id: string) =>
  d.cloud.ec2.instances.end(instanceOf(d, id), { Code: "Client.UserInitiatedShutdown", Message: "by hand" });
const changes = ({ cloud }: Deployment) =>
  cloud.calls.filter(({ operation }) => !/^(Describe|Get|Head|List)/.test(operation)).length;

async function wiped(): Promise<Deployment> {
  const d = await running();
  d.nodes.wipe("B");
  return d;
}

async function expectBack(d: Deployment, options = {}): Promise<void> {
  const { error, stdout } = await d.replace("B", { ...KEEP, ...options });
  expect(error).toBeNull();
  expect(stdout).toContain("B is a voter again.");
  expect((await d.status()).stdout).toContain("3 of 3 nodes follow");
}

async function expectRefusal(d: Deployment, code: string, words: string, options = {}): Promise<void> {
  const before = changes(d);
  const { error } = await d.replace("B", { ...KEEP, ...options });
  expect(error).toMatchObject({ code, message: expect.stringContaining(words) });
  expect(changes(d)).toBe(before);
}

describe("`ec2 replace --keep-id`", () => {
  test("`ec2 replace --keep-id` restores a node whose volume is gone, at its old addresses", {
    tags: "long",
  }, async () => {
    const d = await running();
    const { interfaceId } = instanceOf(d, "B");
    const { advertise } = launchOf(d, "B");
    dropVolume(d, "B");
    expect((await d.up()).error?.message).toContain(LINE);
    expect((await d.status()).stdout).toContain(LINE);
    await expectBack(d);
    expect(instanceOf(d, "B").interfaceId).toBe(interfaceId);
    expect(launchOf(d, "B")).toMatchObject({ advertise, joins: true, keepsId: true, replaces: null });
    expect((await d.up()).stdout).toContain("nothing to do");
  });

  test("`ec2 replace --keep-id` tags the wiped volume as replaced, so a recreated cluster attaches the new volume", {
    tags: "long",
  }, async () => {
    const d = await running();
    for (let time = 0; time < 5; time++) {
      const { volumeId } = launchOf(d, "B");
      d.nodes.wipe("B");
      expect((await d.status()).stdout).toContain(LINE);
      await expectBack(d);
      expect(launchOf(d, "B").volumeId).not.toBe(volumeId);
      expect(d.cloud.ec2.volumes.all.get(volumeId)?.tags.get(REPLACED_TAG)).toBe("B");
    }
    const { volumeId } = launchOf(d, "B");
    await d.destroy();
    expect((await d.up()).error).toBeNull();
    expect(launchOf(d, "B")).toMatchObject({ volumeId, keepsId: false });
  });

  test("`ec2 replace --keep-id` works in a private cluster, and for a node that was added later", {
    tags: "long",
  }, async () => {
    const d = onCloud();
    await d.up({ requested: { private: true } });
    await d.replace("B", { newNode: true });
    d.nodes.wipe("D");
    expect((await d.replace("d", KEEP)).stdout).toContain("D is a voter again.");
  });

  test("`ec2 replace --keep-id` times out while the new instance has not joined, and a rerun waits for that instance", {
    tags: "long",
  }, async () => {
    const d = await wiped();
    d.nodes.waiting.add("B");
    expect((await d.replace("B", KEEP)).error?.message).toMatch(
      /^timed out after 300 s \(B: not a member yet/,
    );
    const { id } = instanceOf(d, "B");
    d.comeBack(3_600_000);
    expect((await d.replace("B", KEEP)).error?.message).toMatch(
      /^timed out after 300 s \(B: not a member yet/,
    );
    d.nodes.waiting.clear();
    await expectBack(d);
    expect(instanceOf(d, "B").id).toBe(id);
  });

  test("after `ec2 replace --keep-id --wait 0`, a rerun launches another instance only if the data is lost again", {
    tags: "long",
  }, async () => {
    const d = await wiped();
    expect((await d.replace("B", { ...KEEP, wait: 0 })).stdout).toContain("Not waiting");
    const instances = d.cloud.ec2.instances.all.size;
    await d.replace("B", { ...KEEP, wait: 0 });
    expect(d.cloud.ec2.instances.all.size).toBe(instances);
    d.comeBack();
    expect((await d.status()).stdout).toContain("3 of 3 nodes follow");
    d.nodes.wipe("B");
    await expectBack(d);
  });

  test("`ec2 replace --keep-id` starts over if the new instance has not responded for ten minutes", {
    tags: "long",
  }, async () => {
    const d = await wiped();
    d.nodes.broken.add("B");
    await d.replace("B", { ...KEEP, wait: 700 });
    const { id } = instanceOf(d, "B");
    await d.replace("B", { ...KEEP, wait: 30 });
    expect(instanceOf(d, "B").id).not.toBe(id);
  });

  test("`ec2 status` suggests `replace --keep-id` for a node in a crash loop, and that command restores the node", async () => {
    const d = await running();
    expect((await d.status()).stdout).not.toContain("--keep-id");
    d.nodes.disks.set(launchOf(d, "B").volumeId, "damaged");
    expect((await d.status()).stdout).toContain(LINE);
    await expectBack(d);
  });

  test("repeating a completed `ec2 replace --keep-id` changes nothing", async () => {
    const d = await wiped();
    await expectBack(d);
    const before = changes(d);
    expect((await d.replace("B", KEEP)).stdout).toContain("B has already rejoined");
    expect(changes(d)).toBe(before);
  });

  test("`ec2 replace --keep-id` asks for confirmation", async () => {
    const d = await wiped();
    d.answer = false;
    expect((await d.replace("B", KEEP)).code).toBe(1);
    expect(d.questions.at(-1)).toMatch(/^Discard the data of B/);
    expect(launchOf(d, "B").keepsId).toBe(false);
  });
});

describe("a node without data keeps its id only after an explicit --keep-id", () => {
  test("`--keep-id` applies to one launch only, so a node that loses its data a second time cannot rejoin by itself", {
    tags: "long",
  }, async () => {
    const d = await wiped();
    await expectBack(d);
    expect((await d.replace("B")).error).toBeNull();
    expect(launchOf(d, "B").keepsId).toBe(false);
    d.nodes.wipe("B");
    end(d, "B");
    const { error, stdout } = await d.up();
    expect(error).toMatchObject({ code: "not-ready" });
    expect(stdout).toContain(LINE);
    dropVolume(d, "B");
    expect((await d.up()).error).toMatchObject({ code: "data-volume-lost" });
    expect((await d.replace("B")).stdout).toContain("D has joined the cluster, replacing B.");
  });

  test("if an instance launched with `--keep-id` terminates before joining, `ec2 up` relaunches it without the flag", {
    tags: "long",
  }, async () => {
    const d = await wiped();
    d.nodes.waiting.add("B");
    await d.replace("B", { ...KEEP, wait: 60 });
    end(d, "B");
    d.nodes.waiting.clear();
    expect((await d.up()).stdout).toContain(LINE);
    expect(launchOf(d, "B").keepsId).toBe(false);
    await expectBack(d);
  });
});

describe("`ec2 replace --keep-id` is refused before anything is changed", () => {
  test("--keep-id needs --force for a healthy node, even if only the leader can reach the node", async () => {
    const d = await running();
    await expectRefusal(d, "node-is-well", "pass --force");
    d.nodes.hidden.add("B");
    await expectRefusal(d, "node-is-well", "pass --force");
    d.nodes.hidden.clear();
    await expectBack(d, { force: true });
    expect(launchOf(d, "B").keepsId).toBe(true);
  });

  test("--keep-id is refused if the other nodes have no majority, even with --force", async () => {
    const d = await wiped();
    d.nodes.broken.add("C");
    await expectRefusal(d, "majority-in-danger", "C is not ready (connection refused)", { force: true });
  });

  test("--keep-id is refused if the operator can reach no node", async () => {
    const d = await wiped();
    d.nodes.operator = "203.0.113.99";
    await expectRefusal(d, "majority-in-danger", "ec2 authorize");
  });

  test("--keep-id is refused for a node that was already replaced or never joined", async () => {
    const d = await wiped();
    d.nodes.broken.add("D");
    await d.replace("B", { newNode: true, wait: 30 });
    expect((await d.replace("B", KEEP)).error?.message).toContain('"B" is not a node of this cluster');
    expect((await d.replace("D", KEEP)).error).toMatchObject({ code: "not-a-member" });
  });

  test("--keep-id cannot be combined with --new-node", () => {
    const replace = ec2Command().commands.find((one) => one.name() === "replace")!;
    replace
      .exitOverride()
      .configureOutput({ outputError: () => {} })
      .action(() => {});
    expect(() => replace.parse(["B", "--keep-id", "--new-node"], { from: "user" })).toThrow(
      /cannot be used with/,
    );
  });
});
