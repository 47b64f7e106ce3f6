import { expect, test } from "vitest";
import { Upkeep } from "../../../shared/membership/upkeep.ts";
import type { Configuration } from "../../../shared/raft/types.ts";
import { Services } from "../../../shared/replica/services.ts";
import {
  configurationOf,
  directoryOf,
  introduction,
  listOf,
  storeOf,
} from "../../support/virtual/directory.ts";
import { addressOf } from "../../support/virtual/machine.ts";

const B = introduction("B", { clusterId: "cluster", address: ":8000" });

/** Returns the upkeep of node N after a turn at time 0. N has found its only peer, B, which leads. */
function settled(configuration: Configuration = configurationOf(["N", "B"])) {
  const directory = directoryOf(listOf("B"), { clusterId: "cluster" });
  directory.setConfiguration(configuration);
  directory.setCommitted(configuration);
  directory.recordAnswer(addressOf("B"), B);
  directory.discovery.setIncarnationKnown(B.storeId, true);
  const raft = { quiet: false, leader: "B" as string | null };
  const work = { runs: 0, isPending: false, dialAt: Number.POSITIVE_INFINITY, turns: 0 };
  const services = new Services();
  services.attach(
    new Upkeep({
      core: { hurryRaise: () => {} } as never,
      dialing: {
        dial: () => work.dialAt,
        get isSettled() {
          return directory.discovery.isSettled;
        },
      },
      directory,
      raft: raft as never,
      reconciler: { reconcile: () => work.runs++, isSettled: () => !work.isPending },
      turns: { schedule: () => work.turns++ } as never,
    }),
  );
  const runsAt = (now: number) => {
    const before = work.runs;
    services.poll(now);
    return work.runs > before;
  };
  runsAt(0);
  return { directory, raft, runsAt, services, work };
}

type Node = ReturnType<typeof settled>;

test("a settled node pauses for a second, whatever its members send, and sets no timer", () => {
  const { directory, runsAt, services } = settled();
  directory.recordRpc(B, addressOf("N"));
  directory.recordAnswer(addressOf("B"), B);
  expect([1, 999, 1000, 1001].map(runsAt)).toEqual([false, false, true, false]);
  expect(services.dueAt).toBe(Number.POSITIVE_INFINITY);
});

test.each<[string, (node: Node) => void]>([
  ["a new leader", ({ services }) => services.emit("leader", { isSameTerm: false }, 1)],
  ["a new configuration", ({ services }) => services.emit("configuration")],
  ["quiescing", ({ services }) => services.emit("quiesced", 1)],
  ["a version request", ({ services }) => services.deliver({ type: "LevelRequest", from: "B", to: "N" }, 1)],
  [
    "another node at a listed address",
    ({ directory }) => directory.recordAnswer(addressOf("B"), introduction("X")),
  ],
  ["a member's restart", ({ directory }) => directory.discovery.setIncarnationKnown(B.storeId, false)],
  [
    "a missing member",
    ({ directory }) => {
      for (let rpc = 0; rpc < 3; rpc++) directory.known.moved.recordOutcome("B", false);
    },
  ],
])("%s ends the pause", (_, change) => {
  const node = settled();
  change(node);
  expect(node.runsAt(1)).toBe(true);
});

test.each<[string, (node: Node) => void]>([
  ["is quiesced", ({ raft }) => Object.assign(raft, { quiet: true })],
  ["has no leader", ({ raft }) => Object.assign(raft, { leader: null })],
  ["has pending work", ({ work }) => Object.assign(work, { isPending: true })],
])("there is no pause while the node %s", (_, change) => {
  const node = settled();
  change(node);
  expect([1000, 1001, 1002].map(node.runsAt)).toEqual([true, true, true]);
});

test("a learner never pauses, because it must notice when its leader falls silent", () => {
  const learners = [{ id: "N", storeId: storeOf("N"), address: addressOf("N") }];
  expect(settled({ ...configurationOf(["B"]), learners }).runsAt(1)).toBe(true);
});

test("work that did not end the pause is found at the core's next deadline", () => {
  const { runsAt, services, work } = settled();
  work.isPending = true;
  expect(runsAt(1)).toBe(false);
  services.emit("deadline", 2);
  expect([work.runs, runsAt(3)]).toEqual([2, true]);
});

test("the next discovery request ends the pause, and its timer is dropped when the node quiesces", () => {
  const { runsAt, services, work } = settled();
  work.dialAt = 1200;
  expect([1000, 1199, 1200].map(runsAt)).toEqual([true, false, true]);
  expect(services.dueAt).toBe(1200);
  services.emit("quiesced", 1200);
  expect(services.dueAt).toBe(Number.POSITIVE_INFINITY);
});

test("a new configuration causes another turn, unless the node is quiesced", () => {
  const { raft, services, work } = settled();
  services.emit("configuration");
  raft.quiet = true;
  services.emit("configuration");
  expect(work.turns).toBe(1);
});
