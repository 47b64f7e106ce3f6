import { expect, test } from "vitest";
import type { PeerDirectory } from "../../../../shared/membership/discovery/peer-directory.ts";
import type { Introduction } from "../../../../shared/peers/wire/exchange.ts";
import { AUTOMATIC_CLUSTER_VERSION } from "../../../../shared/raft/cluster-version.ts";
import type { Configuration } from "../../../../shared/raft/types.ts";
import {
  configurationOf,
  directoryOf,
  introduction,
  listOf,
  storeOf,
} from "../../../support/virtual/directory.ts";
import { addressOf } from "../../../support/virtual/machine.ts";

/** Tests that node N forgets what it knows about member D when D is removed, or when its id passes to another node. */

const level = AUTOMATIC_CLUSTER_VERSION;
const WITH_D = { ...configurationOf(["N", "A", "D"]), level };
const WITHOUT_D = { ...configurationOf(["N", "A"]), level, removed: [{ id: "D", storeId: storeOf("D") }] };
const LATER_D = { id: "D", storeId: "later store", address: addressOf("D") };

const member = (id: string, rest: Partial<Introduction> = {}) =>
  introduction(id, { clusterId: "cluster", address: addressOf(id), ...rest });

function hear(directory: PeerDirectory, peer: Introduction): void {
  directory.recordGeneration(peer);
  directory.recordIntroduction(peer);
  directory.recordRpc(peer, addressOf("N"));
}

function commit(directory: PeerDirectory, configuration: Configuration): void {
  directory.setConfiguration(configuration);
  directory.setCommitted(configuration);
}

function directoryWithD(...listed: string[]): PeerDirectory {
  const directory = directoryOf(listOf(...listed), { clusterId: "cluster", stateMachineVersion: 2 });
  commit(directory, WITH_D);
  hear(directory, member("D", { run: "first", release: "0.13.5", stateMachineVersion: 2, diskFull: true }));
  return directory;
}

test("a member's report is forgotten when its removal is committed, and not before", () => {
  const directory = directoryWithD();
  directory.setConfiguration(WITHOUT_D);
  expect(directory.known.reports.get("D")).toMatchObject({ run: "first", diskFull: true });
  directory.setCommitted(WITHOUT_D);
  expect([...directory.known.reports]).toEqual([]);
});

test("a removed member is no longer looked for at the address that it announced", () => {
  const directory = directoryWithD();
  hear(directory, member("D", { address: addressOf("elsewhere") }));
  for (let failures = 0; failures < 3; failures++) directory.known.moved.recordOutcome("D", false);
  expect(directory.discovery.addressesToAsk()).toContain(addressOf("elsewhere"));
  commit(directory, WITHOUT_D);
  expect(directory.discovery.addressesToAsk()).toEqual([addressOf("A")]);
  expect(directory.known.moved.announced).toEqual([]);
});

test("a removed member stays forgotten although it still answers at a listed address", () => {
  const directory = directoryWithD("D");
  expect(directory.recordAnswer(addressOf("D"), member("D"))).toBeNull();
  commit(directory, WITHOUT_D);
  expect(directory.recordAnswer(addressOf("D"), member("D"))?.code).toBe("removed");
  expect([...directory.known.reports, ...directory.known.moved.announced]).toEqual([]);
});

test("members that came and went leave room to remember the address of a new one", () => {
  const directory = directoryWithD();
  const removed = Array.from({ length: 40 }, (_, at) => ({ id: `X${at}`, storeId: storeOf(`X${at}`) }));
  for (const { id } of removed) hear(directory, member(id));
  commit(directory, { ...WITH_D, removed });
  hear(directory, member("Y"));
  expect([directory.known.addressOf("X0"), directory.known.addressOf("Y")]).toEqual([null, addressOf("Y")]);
});

test.for([
  ["was removed", WITHOUT_D],
  ["was dropped from the log", { ...WITHOUT_D, removed: [] }],
] as const)("a new member inherits nothing from an earlier one with its id that %s", ([, before]) => {
  const directory = directoryWithD();
  hear(directory, member("A", { stateMachineVersion: 2 }));
  commit(directory, { ...before, learners: [LATER_D] });
  directory.versions.request({ stateMachineVersion: 2 }, 0);
  expect(directory.versions.nextStateMachineVersions(0)).toEqual([{ version: 2, knownBy: ["N", "A"] }]);
  expect(directory.known.reports.get("D")).toBeUndefined();
});

test("a node that catches up keeps the report of the member that has reused an id meanwhile", () => {
  const directory = directoryWithD();
  hear(directory, member("D", { ...LATER_D, generation: 1, run: "later" }));
  for (const configuration of [WITH_D, WITHOUT_D, { ...WITHOUT_D, learners: [LATER_D] }]) {
    commit(directory, configuration);
    expect(directory.known.reports.get("D")?.run).toBe("later");
  }
});
