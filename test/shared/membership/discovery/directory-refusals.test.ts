import { describe, expect, test } from "vitest";
import type { PeerDirectory } from "../../../../shared/membership/discovery/peer-directory.ts";
import type { Introduction } from "../../../../shared/peers/wire/exchange.ts";
import { KNOWN_CLUSTER_VERSION } from "../../../../shared/raft/cluster-version.ts";
import { RELEASE } from "../../../../shared/release.ts";
import { configurationOf, directoryOf, introduction, listOf } from "../../../support/virtual/directory.ts";
import { addressOf } from "../../../support/virtual/machine.ts";

/** Tests which peers a node rejects, and the one-line message that gives the reason. */

const [a, b, c] = ["A", "B", "C"].map(addressOf) as [string, string, string];
const found = (directory: PeerDirectory, address: string, other: Introduction) =>
  directory.recordAnswer(address, other)?.code ?? null;
const called = (directory: PeerDirectory, other: Introduction) =>
  directory.refusalOf(other, null)?.code ?? null;

describe.each<[string, string, () => PeerDirectory, Introduction]>([
  [
    "protocol-version",
    "belongs to a cluster whose version this release does not support",
    () => directoryOf(listOf("A", "B")),
    introduction("A", { version: KNOWN_CLUSTER_VERSION + 1, level: KNOWN_CLUSTER_VERSION + 1 }),
  ],
  [
    "protocol-version",
    "runs a release that does not support this cluster version",
    () => {
      const directory = directoryOf(listOf("A", "B"), { clusterId: "cluster" });
      directory.setConfiguration({ ...configurationOf(["N", "A", "B"]), level: KNOWN_CLUSTER_VERSION });
      return directory;
    },
    introduction("A", { clusterId: "cluster", level: KNOWN_CLUSTER_VERSION - 1 }),
  ],
  [
    "duplicate-id",
    "answers under this node's id",
    () => directoryOf(listOf("A", "B")),
    introduction("N", { storeId: "another" }),
  ],
  [
    "foreign-cluster",
    "belongs to another cluster",
    () => directoryOf(listOf("A", "B"), { clusterId: "cluster" }),
    introduction("A", { clusterId: "elsewhere" }),
  ],
  [
    "wrong-store",
    "has a member's id but a different data directory",
    () => {
      const directory = directoryOf([], { clusterId: "cluster" });
      directory.setConfiguration(configurationOf(["N", "A", "B"]));
      return directory;
    },
    introduction("A", { clusterId: "cluster", storeId: "wiped" }),
  ],
  [
    "wrong-store",
    "has a discovered peer's id but a different data directory",
    () => {
      const directory = directoryOf(listOf("A", "B"));
      directory.recordAnswer(a, introduction("A"));
      return directory;
    },
    introduction("A", { storeId: "wiped" }),
  ],
  [
    "peer-lists-differ",
    "expects a larger cluster",
    () => {
      const directory = directoryOf(listOf("A", "B"));
      directory.discovery.recordNoAnswer(a);
      directory.discovery.recordNoAnswer(b);
      return directory;
    },
    introduction("A", { size: 5 }),
  ],
])("rejection with %s of a peer that %s", (code, _what, make, other) => {
  test("an incompatible peer is rejected every time it responds", () => {
    const directory = make();
    for (let i = 0; i < 3; i++) expect(found(directory, a, other)).toBe(code);
  });

  test("an incompatible peer is rejected every time it sends an RPC", () => {
    const directory = make();
    for (let i = 0; i < 3; i++) expect(called(directory, other)).toBe(code);
  });

  test("the rejection of a peer is one line that names the peer and the reason", () => {
    const directory = make();
    const byAnswer = directory.recordAnswer(a, other)?.message;
    const byCall = directory.refusalOf(other, null)?.message;
    for (const message of [byAnswer, byCall]) {
      expect(message).toMatch(/^[^\n]{20,250}$/);
      expect(message).toContain(other.id);
    }
    expect(byAnswer).toContain(a);
  });

  test("a rejected peer gets no voter slot, and its cluster id is not adopted", () => {
    const directory = make();
    directory.recordAnswer(a, other);
    expect(directory.bootstrap.claimant()).toBe(null);
    expect(
      directory.bootstrap
        .provisional()
        ?.slots.some((slot) => "storeId" in slot && slot.storeId === other.storeId),
    ).not.toBe(true);
    expect(directory.clusterId).not.toBe("elsewhere");
  });
});

describe("conflicts with the peer list", () => {
  test("a peer is rejected if its id differs from the id in the peer list", () => {
    const directory = directoryOf([{ address: a, id: "A" }]);
    expect(found(directory, a, introduction("B"))).toBe("wrong-id");
    expect(directory.problems.describe()).toContain("listed as node A but identifies itself as node B");
  });

  test("a peer is rejected if a node with a different id responded at the same address earlier", () => {
    const directory = directoryOf(listOf("A", "B"));
    expect(found(directory, a, introduction("A"))).toBe(null);
    expect(found(directory, a, introduction("X"))).toBe("two-ids-at-one-address");
    expect(found(directory, a, introduction("X"))).toBe("two-ids-at-one-address");
  });

  test("a second node with the same id at another address is rejected", () => {
    const directory = directoryOf(listOf("A", "B"));
    expect(found(directory, a, introduction("A"))).toBe(null);
    expect(found(directory, b, introduction("A", { storeId: "another" }))).toBe("duplicate-id");
  });

  test("a node whose peer list has one peer under two addresses does not take part in bootstrap", () => {
    const directory = directoryOf(listOf("A", "B"));
    expect(found(directory, a, introduction("A", { size: 3 }))).toBe(null);
    expect(directory.bootstrap.provisional()).toBe(null);
    expect(found(directory, b, introduction("A"))).toBe("one-node-at-two-addresses");
    expect(directory.bootstrap.provisional()).toBe(null);
    expect(called(directory, introduction("A"))).toBe("peer-list-wrong");
    expect(directory.problems.describe()).toContain("list it once");
    // Node B now runs at the second address, so the peer list no longer names A twice.
    expect(found(directory, b, introduction("B", { size: 3 }))).toBe(null);
    expect(called(directory, introduction("A"))).toBe(null);
    expect(directory.bootstrap.provisional()?.slots.map(({ id }) => id)).toEqual(["N", "A", "B"]);
  });

  test("messages of an existing member are accepted even if it is listed under two addresses", () => {
    const directory = directoryOf(listOf("A", "B"), { clusterId: "cluster" });
    directory.setConfiguration(configurationOf(["N", "A", "B"]));
    const A = introduction("A", { clusterId: "cluster" });
    directory.recordAnswer(a, A);
    expect(found(directory, b, A)).toBe("one-node-at-two-addresses");
    expect(called(directory, A)).toBe(null);
    expect(directory.acceptsMessagesOf(A)).toBe(true);
  });
});

describe("the size of the cluster", () => {
  const known = (peers: readonly string[], overrides = {}) => {
    const directory = directoryOf(listOf(...peers), overrides);
    for (const id of peers) directory.discovery.recordNoAnswer(addressOf(id));
    return directory;
  };

  test("a node compares its cluster size with an RPC sender's only after it has tried every address in its peer list", () => {
    const directory = directoryOf(listOf("A", "B"));
    directory.discovery.recordNoAnswer(a);
    expect(directory.introduction()).not.toHaveProperty("size");
    expect(called(directory, introduction("A", { size: 7 }))).toBe(null);
    directory.discovery.recordNoAnswer(b);
    expect(directory.introduction().size).toBe(3);
    expect(called(directory, introduction("A", { size: 7 }))).toBe("peer-lists-differ");
    expect(called(directory, introduction("A", { size: 3 }))).toBe(null);
    expect(called(directory, introduction("A"))).toBe(null);
  });

  test("the cluster size does not count a node twice if its own address is in its peer list", () => {
    const directory = known(["A", "B", "C"]);
    expect(directory.introduction().size).toBe(4);
    expect(directory.recordAnswer(c, introduction("N"))).toBe(null);
    expect(directory.introduction().size).toBe(3);
    expect(directory.known.clusterSize()).toBe(3);
    expect(directory.known.peers().map(({ address }) => address)).toEqual([a, b]);
    expect(directory.discovery.addressesToAsk()).not.toContain(c);
  });

  test("a node takes the cluster size from its log, and stops announcing the size once its cluster id is committed", () => {
    const directory = known(["A"]);
    directory.setConfiguration(configurationOf(["N", "A"], ["B"]));
    expect(directory.known.clusterSize()).toBe(3);
    expect(called(directory, introduction("A", { size: 2 }))).toBe("peer-lists-differ");
    expect(called(directory, introduction("A", { size: 3 }))).toBe(null);
    directory.bind("cluster");
    expect(directory.introduction()).toEqual({
      ...introduction("N", { clusterId: "cluster" }),
      release: RELEASE,
    });
  });
});

describe("reporting a problem with a peer", () => {
  test("a reported peer problem clears when the expected node responds at the peer's address again", () => {
    const directory = directoryOf(listOf("A", "B"));
    directory.recordAnswer(a, introduction("A"));
    for (const other of [introduction("A", { storeId: "wiped" }), introduction("X")]) {
      expect(found(directory, a, other)).not.toBe(null);
      expect(directory.problems.describe()).not.toBe(null);
      expect(directory.discovery.addressesToAsk()).toContain(a);
      expect(found(directory, a, introduction("A", { size: 3 }))).toBe(null);
      expect(directory.problems.describe()).toBe(null);
      expect(directory.discovery.addressesToAsk()).not.toContain(a);
    }
  });

  test("a node reports a problem when a node in the peer list rejects it", () => {
    const directory = directoryOf(listOf("A", "B"));
    directory.discovery.recordRefusedBy(a, { code: "status-401", message: "A refuses this node" });
    expect(directory.problems.describe()).toBe("A refuses this node");
    directory.discovery.recordRefusedBy("http://nobody.lists.it", { code: "status-401", message: "no" });
    directory.recordAnswer(a, introduction("A"));
    expect(directory.problems.describe()).toBe(null);
  });

  test("a node that is rejected by a peer still remembers that peer's identity", () => {
    const directory = directoryOf(listOf("A"));
    directory.recordAnswer(a, introduction("A"));
    directory.discovery.recordRefusedBy(a, { code: "status-401", message: "no" });
    expect(called(directory, introduction("A", { storeId: "wiped" }))).toBe("wrong-store");
    expect(directory.acceptsMessagesOf(introduction("A"))).toBe(true);
  });
});
