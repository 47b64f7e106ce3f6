import { afterEach, describe, expect, test } from "vitest";
import { CLUSTER_TAG } from "../../../../cli/ec2/plan/names.ts";
import type { RaftLiteError } from "../../../../shared/errors.ts";
import { Random } from "../../../../sim/random.ts";
import { seeds } from "../../../support/seed.ts";
import type { Run } from "../support/deployment.ts";
import { Deployment } from "../support/deployment.ts";
import { ingress, inventory, leaks, shape, untagged } from "../support/inventory.ts";
import { mockClients } from "../support/mock-clients.ts";
import { MIRRORED_NODE } from "../support/node-mirror.ts";

const RUNS = 200;
/** With this seed, an instance terminates while its volume is being attached. */
const INSTANCE_ENDS_WHILE_ATTACHING = 984_783_580;
/** With this seed, a connection is cut after three throttled attempts. */
const CUT_AFTER_THROTTLING = 387_577_322;
/** With this seed, a new volume is seen once, and is unknown again when it is to be attached. */
const VOLUME_FLICKERS = 790_099;
/** With this seed, an instance terminates just after `up` has found it running. */
const INSTANCE_ENDS_AFTER_UP = 959_635_394;
const PINNED = [INSTANCE_ENDS_WHILE_ATTACHING, CUT_AFTER_THROTTLING, VOLUME_FLICKERS, INSTANCE_ENDS_AFTER_UP];
/** The maximum number of attempts at one command. */
const MAX_ATTEMPTS = 12;

let mocked: ReturnType<typeof mockClients> | undefined;
afterEach(() => mocked?.restore());

/** The codes of errors that only waiting or the user can fix. */
const WEATHER = [
  "no-capacity",
  "launch-failed",
  "instance-ended",
  "not-ready",
  "aws-busy",
  "changed-meanwhile",
];

/** Returns a deployment on a simulated AWS with random faults, and a check for injected terminations that are still to come. */
function roughDeployment(seed: number, random: Random) {
  mocked?.restore();
  const d = new Deployment({
    seed,
    pace: {
      callMs: random.pick([5, 40, 400]),
      startMs: random.int(2_000, 60_000),
      terminateMs: random.int(1_000, 90_000),
      interfaceFreeMs: random.int(0, 30_000),
      groupFreeMs: random.int(0, 40_000),
      volumeCreateMs: random.int(0, 10_000),
      attachMs: random.int(0, 15_000),
      detachMs: random.int(0, 15_000),
      profileSeenMs: random.int(0, 20_000),
      seenMs: [0, random.pick([0, 1_000, 15_000])],
      goneSeenMs: random.pick([0, 3_000, 20_000]),
      flickerMs: random.pick([0, 500, 10_000]),
    },
  });
  const { misbehaviour, ec2 } = d.cloud;
  misbehaviour.throttled = random.pick([0, 0.02, 0.15]);
  misbehaviour.unanswered = random.pick([0, 0, 0.02]);
  if (random.chance(0.3)) misbehaviour.withoutCapacity({ times: random.int(1, 9) });
  let deaths = random.chance(0.3) ? random.int(1, 2) : 0;
  let lastDeathAt = 0;
  ec2.instances.fateOf = () => {
    if (deaths === 0 || random.chance(0.5)) return null;
    deaths -= 1;
    const afterMs = random.int(0, 20_000);
    lastDeathAt = Math.max(lastDeathAt, d.cloud.world.now + afterMs);
    return { afterMs, code: "Server.InternalError", message: "Internal error on launch" };
  };
  mocked = mockClients(d.cloud);
  return { d, isDeathPending: () => d.cloud.world.now < lastDeathAt };
}

/** Reruns a command until it succeeds, and kills some of the runs at random. */
async function rerunUntilDone(
  d: Deployment,
  random: Random,
  command: () => Promise<Run>,
  isThrough: (run: Run) => boolean,
) {
  const said: string[] = [];
  for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt++) {
    if (attempt <= 4 && random.chance(0.6)) {
      d.cloud.misbehaviour.crash = { call: random.int(1, 120), moment: random.pick(["before", "after"]) };
    }
    const run = await command();
    said.push(`${run.stdout}${run.error === null ? "" : `${run.error.name}: ${run.error.message}`}`);
    if (run.code === 0 && isThrough(run)) return;
    // An error that a retry fixes is not shown to the user.
    expect(run.code, said.at(-1)).not.toBe(1);
    if (run.error !== null && !d.cloud.hasDied) {
      expect(WEATHER, said.at(-1)).toContain((run.error as RaftLiteError).code);
    }
    d.comeBack(random.int(1_000, 60_000));
  }
  throw new Error(`not through after ${MAX_ATTEMPTS} runs:\n${said.slice(-2).join("\n----\n")}`);
}

describe("`ec2` commands under random injected AWS failures", () => {
  test.each([...PINNED, ...seeds(RUNS)])(
    "a cluster is created and destroyed despite random AWS failures (seed %i)",
    async (seed) => {
      const random = new Random(seed, "weather");
      const { d, isDeathPending } = roughDeployment(seed, random);
      // `up` cannot know that a running instance is about to terminate, so it must run again after that.
      let wasDeathPending = false;
      const up = () => {
        wasDeathPending = isDeathPending();
        return d.up();
      };
      const hasNothingToDo = ({ stdout }: Run): boolean =>
        stdout.includes("nothing to do") && !wasDeathPending;
      await rerunUntilDone(d, random, up, hasNothingToDo);
      d.comeBack();
      expectWhole(d);
      const node = random.pick(["A", "B", "C"]);
      const before = placesOf(d);
      await rerunUntilDone(
        d,
        random,
        () => d.replace(node),
        () => true,
      );
      // A kill during the last AWS request leaves no work undone, but a failed launch does, so run `up` again.
      await rerunUntilDone(d, random, up, hasNothingToDo);
      d.comeBack();
      expectWhole(d);
      expect(placesOf(d)).toEqual(before);
      const secret = d.cloud.ssm.parameters.get("/raft-lite/raft-lite/secret")?.value ?? "";
      expect(leaks(d.cloud, secret)).toEqual([]);
      await rerunUntilDone(
        d,
        random,
        () => d.destroy({ deleteData: true }),
        () => true,
      );
      expect(inventory(d.cloud)).toEqual([]);
    },
  );
});

/** Returns the resources that each node keeps when its instance is replaced or terminated. */
function placesOf(d: Deployment): string[] {
  return d.nodes
    .nodes()
    .map(({ instance, launched }) => {
      const address = d.cloud.ec2.interfaces.publicOf(instance.interfaceId)?.address;
      return `${launched.id} ${instance.interfaceId} ${address} ${launched.volumeId}`;
    })
    .toSorted();
}

function expectWhole(d: Deployment): void {
  expect(
    shape(d.cloud)
      .map((line) => line.replace(/\/\w{64}\./, "/HASH."))
      .sort(),
  ).toEqual(WHOLE);
  expect(untagged(d.cloud, CLUSTER_TAG, "raft-lite")).toEqual([]);
  expect(ingress(d.cloud).map((rule) => rule.split(" ").slice(-2).join(" "))).toEqual([
    expect.stringMatching(/^7000-7000 sg-/),
    "8000-8000 198.51.100.7/32",
  ]);
  const nodes = d.nodes.nodes().map(({ launched, problem }) => `${launched.id} ${problem}`);
  expect(nodes.toSorted()).toEqual(["A null", "B null", "C null"]);
}

const OWN = "raft-lite-raft-lite";
const WHOLE = [
  ...["A", "B", "C"].flatMap((id) => [
    `address of ${id}: associated`,
    `instance of ${id}: running`,
    `interface of ${id}: in-use`,
    // The root volume carries no node's id.
    `volume of ${id}: in-use`,
    "volume: in-use",
  ]),
  `bucket ${OWN}-123456789012-us-east-1: closed`,
  `group: ${OWN}`,
  ...["", `.node-v${MIRRORED_NODE}-linux-x64`, `.node-v${MIRRORED_NODE}-linux-arm64`].map(
    (name) => `object ${OWN}-123456789012-us-east-1/bundles/HASH${name}.tar.gz`,
  ),
  "parameter /raft-lite/raft-lite/ca: SecureString",
  "parameter /raft-lite/raft-lite/certificate: SecureString",
  "parameter /raft-lite/raft-lite/cluster: String",
  "parameter /raft-lite/raft-lite/secret: SecureString",
  "parameter /raft-lite/raft-lite/tokens: SecureString",
  `profile ${OWN}-us-east-1: ${OWN}-us-east-1`,
  `role ${OWN}-us-east-1: node`,
].toSorted();
