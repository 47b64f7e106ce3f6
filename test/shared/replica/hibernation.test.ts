import { expect, test } from "vitest";
import type { NodeOptions } from "../../../shared/membership/node-options.ts";
import type { Configuration } from "../../../shared/raft/types.ts";
import { followMembers, lifecycleOf } from "../../../shared/replica/hibernation.ts";

const OBJECT = {
  id: "A",
  peers: [{ id: "B", address: "object:B" }],
  isDurableObject: (address: string) => address.startsWith("object:"),
  limits: { quiesceAfterMs: 100 },
} as unknown as NodeOptions;

function withMember(id: string, address: string): Configuration {
  return { clusterId: "cluster", slots: [{ id, storeId: id, address }] };
}

test.each([
  ["objects alone", {}, withMember("C", "object:C"), true],
  ["a process", { isDurableObject: undefined }, null, false],
  ["objects that never become quiet", { limits: {} }, null, false],
  ["a listed process", { peers: [{ id: null, address: "http://b" }] }, null, false],
  ["a process in the log", {}, withMember("C", "http://c"), false],
  ["a member that the list names as an object", {}, withMember("B", "http://b"), true],
])(
  "whether a node hibernates depends on its options and on the cluster's members: %s",
  (_name, options, configuration, hibernates) => {
    expect(lifecycleOf({ ...OBJECT, ...options }, configuration).hibernates).toBe(hibernates);
  },
);

test("once a Node process has joined, a Durable Object does not hibernate until its next start", () => {
  const lifecycle = lifecycleOf(OBJECT, null);
  followMembers(lifecycle, OBJECT, withMember("C", "http://c"));
  expect(lifecycle.hibernates).toBe(false);
  followMembers(lifecycle, OBJECT, null);
  expect([lifecycle.hibernates, lifecycleOf(OBJECT, null).hibernates]).toEqual([false, true]);
});
