import { afterEach, describe, expect, onTestFinished, test } from "vitest";
import { CLUSTER_TAG, KEEP_ID_FILE, REPLACED_TAG } from "../../../../cli/ec2/plan/names.ts";
import { Sandbox } from "../../../support/process/sandbox.ts";
import { backupFile } from "../support/backup-file.ts";
import type { Run } from "../support/deployment.ts";
import { bundleOf, Deployment } from "../support/deployment.ts";
import type { CloudOptions } from "../support/fake-cloud.ts";
import { ingress, shape, untagged } from "../support/inventory.ts";
import { mockClients } from "../support/mock-clients.ts";
import { launchOf } from "../support/on-cloud.ts";

const MOMENTS = ["before", "after"] as const;

let mocked: ReturnType<typeof mockClients> | undefined;
afterEach(() => mocked?.restore());

function deployment(options: CloudOptions = {}): Deployment {
  mocked?.restore();
  const made = new Deployment(options);
  mocked = mockClients(made.cloud);
  return made;
}

/** Returns the cluster's observable state, without resource ids. */
function state({ cloud, nodes }: Deployment) {
  const problems = nodes.nodes().map(({ problem }) => problem);
  return {
    shape: shape(cloud),
    untagged: untagged(cloud, CLUSTER_TAG, "raft-lite"),
    ingress: ingress(cloud).map((rule) => rule.replace(/sg-\w+/, "the group")),
    disks: [...nodes.disks.values()].toSorted(),
    problems,
    restores: nodes.restored.size,
    releases: nodes.nodes().map(({ instance }) => nodes.installed.get(instance.id)?.sha256),
    // Count all resources ever created, to detect a resource that was created twice.
    made: ["i", "vol", "eni", "eipalloc", "sg"].map((kind) => [kind, cloud.world.made.get(kind)]),
  };
}

/**
 * Runs the command to completion once. Then, from the same initial state, kills it at each AWS request and reruns it. If
 * `isOver` returns true, the killed run had already finished its work, so the rerun does that work a second time.
 */
async function sweep(
  prepare: (d: Deployment) => Promise<void>,
  command: (d: Deployment) => Promise<Run>,
  isOver: (d: Deployment) => boolean = () => false,
) {
  const whole = deployment();
  await prepare(whole);
  whole.comeBack();
  const ended = await command(whole);
  expect(ended.error).toBeNull();
  const calls = whole.cloud.callsOfRun;
  const wanted = state(whole);
  for (let call = 1; call <= calls; call++) {
    for (const moment of MOMENTS) {
      const d = deployment();
      await prepare(d);
      d.comeBack();
      d.cloud.misbehaviour.crash = { call, moment };
      const killed = await command(d);
      const at = d.cloud.calls.at(-1);
      const where = `killed ${moment} call ${call} (${at?.service} ${at?.operation})`;
      expect(killed.code, where).toBeNull();
      const made = isOver(d) ? {} : { made: wanted.made };
      d.comeBack();
      const again = await command(d);
      expect(again.error, where).toBeNull();
      expect(state(d), where).toMatchObject({ ...wanted, made: expect.anything(), ...made });
    }
  }
  return { wanted };
}

describe("an ec2 command that is killed at any AWS request and rerun reaches the same state", () => {
  test("`ec2 replace --new-node` can be killed at any AWS request and rerun", async () => {
    await sweep(
      async (d) => {
        await d.up();
      },
      (d) => d.replace("B", { newNode: true }),
    );
  });

  test.each(["wiped", "gone"])(
    "`ec2 replace --keep-id` for a volume that is %s can be killed at any AWS request and rerun",
    async (how) => {
      await sweep(
        async (d) => {
          await d.up();
          if (how === "wiped") d.nodes.wipe("B");
          else d.cloud.ec2.volumes.all.delete(launchOf(d, "B").volumeId);
        },
        (d) => d.replace("B", { keepId: true }),
      );
    },
  );

  test("adding nodes with `ec2 up` can be killed at any AWS request and rerun", async () => {
    await sweep(
      async (d) => {
        await d.up();
      },
      (d) => d.up({ requested: { nodes: 5 } }),
    );
  });

  test("`ec2 up --restore` can be killed at any AWS request and rerun", async () => {
    const sandbox = new Sandbox();
    onTestFinished(() => sandbox.dispose());
    const restore = await backupFile(sandbox, "monday");
    const { wanted } = await sweep(
      async () => {},
      (d) => d.up({ restore }),
    );
    expect(wanted.restores).toBe(1);
  });

  test("`ec2 update` from release 0.12 can be killed at any AWS request and rerun", async () => {
    await sweep(
      async (d) => {
        d.bundle = bundleOf("old", "0.12.0");
        await d.up();
        d.bundle = bundleOf("new");
      },
      (d) => d.update(),
    );
  });

  test("`ec2 up` can be killed at any AWS request and rerun", async () => {
    await sweep(
      async () => {},
      (d) => d.up(),
    );
  });

  test("`ec2 destroy` can be killed at any AWS request and rerun", async () => {
    await sweep(
      async (d) => void (await d.up()),
      (d) => d.destroy(),
    );
  });

  test("`ec2 destroy --delete-data` can be killed at any AWS request and rerun", async () => {
    const { wanted } = await sweep(
      async (d) => void (await d.up()),
      (d) => d.destroy({ deleteData: true }),
    );
    expect(wanted).toMatchObject({ shape: [], ingress: [] });
  });

  test("`ec2 replace` can be killed at any AWS request and rerun", async () => {
    await sweep(
      async (d) => void (await d.up()),
      (d) => d.replace("B"),
      ({ cloud }) => [...cloud.ec2.interfaces.all.values()].some(({ tags }) => tags.get(REPLACED_TAG) === ""),
    );
  });

  test("`ec2 update` can be killed at any AWS request and rerun", async () => {
    await sweep(
      async (d) => {
        await d.up();
        d.bundle = bundleOf("second");
      },
      (d) => d.update(),
    );
  });

  test("`ec2 update --rollback` can be killed at any AWS request and rerun", async () => {
    await sweep(
      async (d) => {
        await d.up();
        d.bundle = bundleOf("second");
        await d.update();
      },
      (d) => d.update({ rollback: true }),
    );
  });

  test("`ec2 authorize` can be killed at any AWS request and rerun", async () => {
    await sweep(
      async (d) => {
        await d.up();
        d.nodes.operator = "192.0.2.9";
      },
      (d) => d.authorize(),
    );
  });
});

describe("running a different ec2 command after one was killed", () => {
  test("`ec2 destroy --delete-data` leaves no resources after `ec2 up` was killed", async () => {
    const whole = deployment();
    await whole.up();
    for (let call = 1; call <= whole.cloud.callsOfRun; call++) {
      for (const moment of MOMENTS) {
        const d = deployment();
        d.cloud.misbehaviour.crash = { call, moment };
        await d.up();
        d.comeBack();
        const where = `killed ${moment} call ${call}`;
        expect(await d.destroy({ deleteData: true }), where).toMatchObject({ code: 0, error: null });
        expect(shape(d.cloud), where).toEqual([]);
      }
    }
  });

  test("if `ec2 replace --keep-id` is killed, a later `ec2 up` never launches an instance with `--keep-id`", async () => {
    const wiped = async (): Promise<Deployment> => {
      const d = deployment();
      await d.up();
      d.nodes.wipe("B");
      d.comeBack();
      return d;
    };
    const keeping = ({ cloud }: Deployment) =>
      [...cloud.ec2.instances.all.values()].filter(({ userData }) => userData.includes(KEEP_ID_FILE)).length;
    const whole = await wiped();
    await whole.replace("B", { keepId: true });
    for (let call = 1; call <= whole.cloud.callsOfRun; call++) {
      const d = await wiped();
      d.cloud.misbehaviour.crash = { call, moment: "after" };
      await d.replace("B", { keepId: true });
      d.comeBack();
      const where = `killed after call ${call}`;
      const before = keeping(d);
      const { error } = await d.up();
      if (error !== null) expect(error.message, where).toContain("replace B --keep-id");
      expect(keeping(d), where).toBe(before);
      expect((await d.replace("B", { keepId: true })).error, where).toBeNull();
      expect(keeping(d), where).toBe(1);
      expect((await d.status()).stdout, where).toContain("3 of 3 nodes follow");
    }
  });

  test("after `ec2 destroy` was killed, `ec2 up` restores the cluster with its data", async () => {
    const whole = deployment();
    await whole.up();
    whole.comeBack();
    await whole.destroy();
    for (let call = 1; call <= whole.cloud.callsOfRun; call++) {
      const d = deployment();
      await d.up();
      const disks = new Map(d.nodes.disks);
      d.comeBack();
      d.cloud.misbehaviour.crash = { call, moment: "after" };
      await d.destroy();
      d.comeBack();
      const where = `killed after call ${call}`;
      expect(await d.up(), where).toMatchObject({ code: 0, error: null });
      expect(
        d.nodes.nodes().map(({ problem }) => problem),
        where,
      ).toEqual([null, null, null]);
      expect(d.nodes.disks, where).toEqual(disks);
    }
  });
});

describe("two overlapping runs of an ec2 command", () => {
  const LATER_MS = [0, 40, 100, 300, 700, 1_500, 3_000, 6_000, 15_000, 30_000];

  test.each(LATER_MS)("two runs of `ec2 up` that start %i ms apart create only one cluster", async (ms) => {
    const one = deployment();
    await one.up();
    const { made: _, ...wanted } = state(one);
    const both = deployment();
    // Raise the quota, because both runs may allocate an address for the same node. The next run releases the extra address.
    both.cloud.ec2.catalogue.maxElasticIps = 10;
    const runs = await Promise.all([both.up(), both.cloud.clock.sleep(ms).then(() => both.up())]);
    expect(runs.map(({ error }) => error)).toEqual([null, null]);
    both.comeBack();
    expect((await both.up()).error).toBeNull();
    expect((await both.up()).stdout).toContain("nothing to do");
    expect(state(both)).toMatchObject(wanted);
  });

  test.each(LATER_MS)("two runs of `ec2 destroy` that start %i ms apart leave no resources", async (ms) => {
    const d = deployment();
    await d.up();
    const destroy = () => d.destroy({ deleteData: true });
    const runs = await Promise.all([destroy(), d.cloud.clock.sleep(ms).then(destroy)]);
    expect(runs.map(({ error }) => error)).toEqual([null, null]);
    expect(shape(d.cloud)).toEqual([]);
  });
});

describe("rerunning a killed command before AWS lists the resources that the command created", () => {
  const slow = { pace: { seenMs: [10_000, 10_000], profileSeenMs: 20_000 } } as const;
  const creates = /^(Create|Run|Add|Authorize|Put|Associate)/;

  async function calls(): Promise<number[]> {
    const d = deployment(slow);
    expect((await d.up()).error).toBeNull();
    return d.cloud.calls.filter(({ operation }) => creates.test(operation)).map(({ number }) => number);
  }

  test("a rerun of `ec2 up` creates no duplicates of resources that AWS does not list yet", async () => {
    const whole = deployment();
    await whole.up();
    const wanted = state(whole);
    for (const call of await calls()) {
      const d = deployment(slow);
      d.cloud.misbehaviour.crash = { call, moment: "after" };
      await d.up();
      const at = d.cloud.calls.find(({ number }) => number === call);
      const where = `killed after call ${call} (${at?.service} ${at?.operation})`;
      d.comeBack(1_000);
      expect((await d.up()).error, where).toBeNull();
      d.comeBack();
      // Allocating an address has no idempotency token, so the rerun may have allocated a duplicate. This run releases it.
      expect((await d.up()).error, where).toBeNull();
      expect((await d.up()).stdout, where).toContain("nothing to do");
      const others = wanted.made.filter(([kind]) => kind !== "eipalloc");
      expect(state(d), where).toMatchObject({ ...wanted, made: expect.arrayContaining(others) });
      expect(d.cloud.world.made.get("eipalloc"), where).toBeLessThanOrEqual(4);
    }
  });
});
