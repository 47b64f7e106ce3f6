import { describe, expect, test } from "vitest";
import type { PeerDirectory } from "../../../../shared/membership/discovery/peer-directory.ts";
import { AUTOMATIC_CLUSTER_VERSION } from "../../../../shared/raft/cluster-version.ts";
import {
  configurationOf,
  directoryOf,
  introduction,
  listOf,
  storeOf,
} from "../../../support/virtual/directory.ts";
import { addressOf } from "../../../support/virtual/machine.ts";

/** Tests peer discovery: which peer is at which address, whose messages are accepted, and which peers are members. */

const [a, b, c, n] = ["A", "B", "C", "N"].map(addressOf) as [string, string, string, string];

/** Records a response from each peer at its address, with the same cluster size as this node has. */
const find = (directory: PeerDirectory, ...ids: readonly string[]) => {
  const size = directory.known.clusterSize();
  for (const id of ids) directory.recordAnswer(addressOf(id), introduction(id, { size }));
  return directory;
};

describe("the provisional configuration", () => {
  test("discovery builds a provisional configuration, with one voter slot per node, once it has tried all addresses", () => {
    const directory = find(directoryOf(listOf("A", "B", "C")), "A");
    expect(directory.bootstrap.provisional()).toBe(null);
    directory.discovery.recordNoAnswer(b);
    expect(directory.bootstrap.provisional()).toBe(null);
    directory.discovery.recordRefusedBy(c, { code: "status-401", message: "no" });
    expect(directory.bootstrap.provisional()).toEqual({
      clusterId: "candidate",
      level: AUTOMATIC_CLUSTER_VERSION,
      slots: [
        { id: "N", storeId: storeOf("N"), address: n },
        { id: "A", storeId: storeOf("A"), address: a },
        { id: null, address: b },
        { id: null, address: c },
      ],
    });
  });

  test("after finding a peer, discovery retries the addresses that did not respond, since they may lead to the same peer", () => {
    const directory = directoryOf(listOf("A", "B"));
    const before = directory.discovery.discoveries;
    directory.discovery.recordNoAnswer(a);
    directory.discovery.recordNoAnswer(b);
    expect(directory.bootstrap.provisional()?.slots.map(({ id }) => id)).toEqual(["N", null, null]);
    find(directory, "A");
    expect([directory.discovery.isDiscovering, directory.bootstrap.provisional()]).toEqual([true, null]);
    // A request that was sent before A started proves nothing about B.
    directory.discovery.recordNoAnswer(b, before);
    expect(directory.discovery.isDiscovering).toBe(true);
    directory.discovery.recordNoAnswer(b, directory.discovery.discoveries);
    expect(directory.discovery.isDiscovering).toBe(false);
    expect(directory.bootstrap.provisional()?.slots.map(({ id }) => id)).toEqual(["N", "A", null]);
    // Finding a peer again, or finding one that has a slot in a cluster, does not restart discovery.
    find(directory, "A");
    expect(directory.discovery.isDiscovering).toBe(false);
    directory.setConfiguration(configurationOf(["N", "A"]));
    find(directory, "B");
    expect(directory.discovery.isDiscovering).toBe(false);
  });

  test("with an empty peer list, the provisional configuration contains only this node", () => {
    expect(directoryOf([]).bootstrap.provisional()?.slots).toEqual([
      { id: "N", storeId: storeOf("N"), address: n },
    ]);
  });

  test("the provisional configuration leaves the voter slot of a rejected peer open", () => {
    const directory = find(directoryOf(listOf("A")), "A");
    directory.recordAnswer(a, introduction("A", { storeId: "wiped" }));
    expect(directory.bootstrap.provisional()?.slots.map(({ id }) => id)).toEqual(["N", null]);
  });

  test("there is no provisional configuration if this node or one of its peers already belongs to a cluster", () => {
    const bound = find(directoryOf(listOf("A"), { clusterId: "cluster" }), "A");
    expect(bound.bootstrap.provisional()).toBe(null);
    const late = find(directoryOf(listOf("A", "B")), "A");
    late.recordAnswer(b, introduction("B", { clusterId: "cluster" }));
    expect(late.bootstrap.provisional()).toBe(null);
    expect(late.discovery.addressesToAsk()).toEqual([b]);
  });

  test("discovery's provisional configuration determines who is a member until the log has a configuration", () => {
    const directory = find(directoryOf(listOf("A", "B")), "A");
    expect(directory.bootstrap.isMember("A")).toBe(false);
    directory.discovery.recordNoAnswer(b);
    expect(["N", "A", "B"].map((id) => directory.bootstrap.isMember(id))).toEqual([true, true, false]);
  });
});

describe("taking an unclaimed voter slot", () => {
  const withOpen = (...ids: readonly string[]) => {
    const directory = directoryOf(listOf("A", "B", "C"), { clusterId: "cluster" });
    directory.setConfiguration(configurationOf(["N", "A"], ["B", "C"]));
    return find(directory, ...ids);
  };

  test("a discovered node from the peer list may take an unclaimed voter slot unless it is already a member", () => {
    expect(withOpen().bootstrap.claimant()).toBe(null);
    expect(withOpen("A").bootstrap.claimant()).toBe(null);
    const directory = withOpen("A", "C");
    expect(directory.bootstrap.claimant()).toEqual({ id: "C", storeId: storeOf("C"), address: c });
    directory.setConfiguration(configurationOf(["N", "A", "C"], ["B"]));
    expect(directory.bootstrap.claimant()).toBe(null);
    find(directory, "B");
    expect(directory.bootstrap.claimant()?.id).toBe("B");
    directory.setConfiguration(configurationOf(["N", "A", "C", "B"]));
    expect(directory.bootstrap.claimant()).toBe(null);
  });

  test("a rejected peer cannot take an unclaimed voter slot", () => {
    const directory = withOpen("B");
    directory.recordAnswer(b, introduction("B", { storeId: "wiped" }));
    expect(directory.bootstrap.claimant()).toBe(null);
  });

  test("a new node at an existing member's address cannot take a voter slot that is reserved for another address", () => {
    const directory = withOpen();
    directory.recordAnswer(a, introduction("X"));
    expect(directory.bootstrap.claimant()).toBe(null);
  });

  test("a node can take an unclaimed voter slot even if the leader reaches it at another address than the log records", () => {
    const directory = directoryOf([{ address: "http://by-proxy", id: null }], { clusterId: "cluster" });
    directory.setConfiguration(configurationOf(["N", "A"], ["B"]));
    directory.recordAnswer("http://by-proxy", introduction("B", { size: 3 }));
    expect(directory.bootstrap.claimant()).toEqual({
      id: "B",
      storeId: storeOf("B"),
      address: "http://by-proxy",
    });
  });
});

describe("a peer that has not announced its cluster size yet", () => {
  test("a peer that has announced no cluster size may send messages, gets no voter slot, and is probed again soon", () => {
    const directory = directoryOf(listOf("A", "B"));
    find(directory, "A");
    directory.recordAnswer(b, introduction("B"));
    expect(directory.acceptsMessagesOf(introduction("B"))).toBe(true);
    expect(directory.bootstrap.provisional()?.slots.map(({ id }) => id)).toEqual(["N", "A", null]);
    expect(directory.discovery.addressesToAsk()).toEqual([b]);
    expect([a, b, c].map((address) => directory.discovery.isSizePendingAt(address))).toEqual([
      false,
      true,
      false,
    ]);
    find(directory, "B");
    expect(directory.bootstrap.provisional()?.slots.map(({ id }) => id)).toEqual(["N", "A", "B"]);
    expect(directory.discovery.addressesToAsk()).toEqual([]);
    expect(directory.discovery.isSizePendingAt(b)).toBe(false);
  });

  test("a discovered peer gets its voter slot once it announces its cluster size, unless its store id has changed", () => {
    const directory = find(directoryOf(listOf("A", "B")), "A");
    directory.recordAnswer(b, introduction("B"));
    directory.recordRpc(introduction("B", { size: 3, storeId: "another" }), n);
    expect(directory.discovery.isSizePendingAt(b)).toBe(true);
    directory.recordRpc(introduction("B", { size: 3 }), n);
    expect(directory.bootstrap.provisional()?.slots.map(({ id }) => id)).toEqual(["N", "A", "B"]);
  });

  test("a peer with a missing or different cluster size cannot take an unclaimed voter slot", () => {
    const directory = directoryOf(listOf("A", "B"), { clusterId: "cluster" });
    directory.setConfiguration(configurationOf(["N", "A"], ["B"]));
    directory.recordAnswer(b, introduction("B"));
    expect(directory.bootstrap.claimant()).toBe(null);
    expect(directory.recordAnswer(b, introduction("B", { size: 2 }))?.code).toBe("peer-lists-differ");
    expect(directory.bootstrap.claimant()).toBe(null);
    // B's cluster size does not count as pending, because it cannot change until an operator corrects B's peer list.
    expect(directory.discovery.isSizePendingAt(b)).toBe(false);
    find(directory, "B");
    expect(directory.bootstrap.claimant()?.id).toBe("B");
  });

  test("a peer gets no voter slot if a postponed check shows that it expects a different cluster size", () => {
    const directory = directoryOf(listOf("A", "B"));
    expect(directory.recordAnswer(b, introduction("B", { size: 2 }))).toBe(null);
    find(directory, "A");
    expect(directory.bootstrap.provisional()?.slots.map(({ id }) => id)).toEqual(["N", "A", null]);
    expect(directory.discovery.addressesToAsk()).toEqual([b]);
    expect(directory.recordAnswer(b, introduction("B", { size: 2 }))?.code).toBe("peer-lists-differ");
  });

  test("a peer that already has the committed cluster id may claim a voter slot without announcing a cluster size", () => {
    const directory = directoryOf(listOf("A", "B"), { clusterId: "cluster" });
    directory.setConfiguration(configurationOf(["N", "A"], ["B"]));
    directory.recordAnswer(b, introduction("B", { clusterId: "cluster" }));
    expect(directory.bootstrap.claimant()?.id).toBe("B");
    expect(directory.discovery.isSizePendingAt(b)).toBe(false);
  });
});

describe("where a member is reached", () => {
  test("a member's address in the peer list overrides its address in the log once the member has responded there", () => {
    const directory = directoryOf([{ address: "http://by-proxy", id: null }]);
    directory.setConfiguration(configurationOf(["N", "A", "B"]));
    expect(directory.known.addressOf("A")).toBe(a);
    directory.recordAnswer("http://by-proxy", introduction("A"));
    expect(directory.known.addressOf("A")).toBe("http://by-proxy");
    expect(directory.known.addressOf("B")).toBe(b);
    expect(directory.known.addressOf("C")).toBe(null);
  });

  test("a peer list entry with an explicit id overrides that member's address in the log, even before any response", () => {
    const directory = directoryOf([{ address: "http://by-proxy", id: "A" }]);
    directory.setConfiguration(configurationOf(["N", "A"]));
    expect(directory.known.addressOf("A")).toBe("http://by-proxy");
    expect(directory.known.peers()).toEqual([{ id: "A", address: "http://by-proxy" }]);
  });

  test("a member's address in the log is used if another node answers at its peer-list address", () => {
    const directory = directoryOf([{ address: "http://by-proxy", id: "A" }]);
    directory.setConfiguration(configurationOf(["N", "A"]));
    directory.recordAnswer("http://by-proxy", introduction("X"));
    expect(directory.known.addressOf("A")).toBe(a);
  });
});

describe("a node that finds only itself at its peers' addresses", () => {
  const itself = introduction("N");

  test("a node that finds only itself at its peers' addresses reports it, waits and keeps trying", () => {
    const directory = directoryOf(listOf("A", "B"));
    expect(directory.recordAnswer(a, itself)).toBe(null);
    expect(directory.problems.describe()).toBe(null);
    expect(directory.recordAnswer(b, itself)).toMatchObject({ code: "only-itself" });
    expect(directory.bootstrap.provisional()).toBe(null);
    expect(directory.problems.describe()).toContain(
      "node N is waiting because its peer list points only to itself",
    );
    expect(directory.discovery.addressesToAsk()).toEqual([a, b]);
  });

  test("a node whose peer addresses all led back to itself stops waiting once another node responds at one of them", () => {
    const directory = directoryOf(listOf("A"));
    directory.recordAnswer(a, itself);
    expect(directory.recordAnswer(a, introduction("A", { size: 2 }))).toBe(null);
    expect(directory.problems.describe()).toBe(null);
    expect(directory.bootstrap.provisional()?.slots.map(({ id }) => id)).toEqual(["N", "A"]);
  });

  test("a node waits if its only configured peer has the node's own advertised address", () => {
    const directory = directoryOf(listOf("A"), { advertise: a });
    expect(directory.bootstrap.provisional()).toBe(null);
    expect(directory.discovery.addressesToAsk()).toEqual([a]);
  });

  test("a node whose peer addresses all lead back to itself runs alone if its log lists no other member", () => {
    const directory = directoryOf(listOf("A"));
    directory.recordAnswer(a, itself);
    directory.setConfiguration(configurationOf(["N"]));
    expect([directory.problems.describe(), directory.discovery.addressesToAsk()]).toEqual([null, []]);
  });
});

test.each(["http://worker", "http://worker/A"])(
  "a process that joins through %s ignores the placeholder addresses of an old configuration",
  (address) => {
    const directory = directoryOf([{ address, id: null }], { start: { type: "join", joins: {} } });
    directory.recordAnswer(address, introduction("A", { clusterId: "cluster" }));
    const slots = ["A", "B"].map((id) => ({ id, storeId: storeOf(id), address: `http://object/${id}` }));
    directory.setConfiguration({ clusterId: "cluster", slots });
    expect(directory.known.peers().map((peer) => peer.address)).toEqual([
      "http://worker/A",
      "http://worker/B",
    ]);
  },
);

describe("this node's own address", () => {
  test("a node's own address is the configured one, else the one that its peers use, else a guess", () => {
    const directory = find(directoryOf(listOf("A")), "A");
    expect(directory.advertisedAddress).toBe(n);
    directory.recordRpc(introduction("A"), "http://as-seen-by-a");
    expect(directory.advertisedAddress).toBe("http://as-seen-by-a");
    directory.recordRpc(introduction("A"), "http://another");
    expect(directory.advertisedAddress).toBe("http://as-seen-by-a");
    const told = find(directoryOf(listOf("A"), { advertise: "http://told" }), "A");
    told.recordRpc(introduction("A"), "http://as-seen-by-a");
    expect(told.advertisedAddress).toBe("http://told");
  });

  test("a node uses its advertised address as its member address, unless that address is meant only for clients", () => {
    const withPeersAt = (announced: string) => {
      const options = { advertise: "http://told:9000", announcedAddress: () => announced };
      const directory = find(directoryOf(listOf("A"), options), "A");
      directory.recordRpc(introduction("A"), "http://as-seen-by-a");
      return directory.memberAddress;
    };
    expect(withPeersAt("http://told:9000")).toBe("http://told:9000");
    expect(withPeersAt(":8000")).toBe("http://as-seen-by-a");
  });

  test("a node does not learn its own address from a caller that it has not identified", () => {
    const directory = directoryOf(listOf("A"));
    directory.recordRpc(introduction("Z"), "http://evil");
    directory.recordRpc(introduction("A"), "http://as-seen-by-a");
    expect(directory.advertisedAddress).toBe(n);
    find(directory, "A");
    expect(directory.advertisedAddress).toBe("http://as-seen-by-a");
  });

  test("a node does not learn its own address from a non-member that knows the cluster id", () => {
    const directory = directoryOf(listOf("A"), { clusterId: "cluster" });
    directory.setConfiguration(configurationOf(["N", "A"]));
    directory.recordRpc(introduction("Z", { clusterId: "cluster" }), "http://evil");
    expect(directory.advertisedAddress).toBe(n);
    directory.recordRpc(introduction("A", { clusterId: "cluster" }), "http://as-seen-by-a");
    expect(directory.advertisedAddress).toBe("http://as-seen-by-a");
  });

  test("a node ignores a malformed address when it learns its own address from an incoming RPC", () => {
    const directory = find(directoryOf(listOf("A")), "A");
    directory.recordRpc(introduction("A"), "");
    directory.recordRpc(introduction("A"), "not an address");
    expect(directory.advertisedAddress).toBe(n);
  });

  test("a node remembers suggestions for its own address from only a limited number of unidentified RPC senders", () => {
    const directory = directoryOf(listOf("A"));
    for (let i = 0; i < 32; i++) directory.recordRpc(introduction(`Z${i}`), "http://evil");
    directory.recordRpc(introduction("A"), "http://as-seen-by-a");
    find(directory, "A");
    expect(directory.advertisedAddress).toBe(n);
    directory.recordRpc(introduction("A"), "http://as-seen-by-a");
    expect(directory.advertisedAddress).toBe("http://as-seen-by-a");
  });

  test("a node skips its own address in its peer list", () => {
    const listed = [...listOf("A"), { address: "http://told", id: null }, { address: n, id: "N" }];
    const directory = directoryOf(listed, { advertise: "http://told" });
    expect(directory.discovery.addressesToAsk()).toEqual([a]);
  });
});

describe("whose messages are accepted", () => {
  test("before bootstrap, a node accepts messages from identified peers once it has tried all addresses", () => {
    const directory = find(directoryOf(listOf("A", "B")), "A");
    expect(directory.acceptsMessagesOf(introduction("A"))).toBe(false);
    directory.discovery.recordNoAnswer(b);
    expect(directory.acceptsMessagesOf(introduction("A"))).toBe(true);
    expect(directory.acceptsMessagesOf(introduction("B"))).toBe(false);
    expect(directory.acceptsMessagesOf(introduction("A", { storeId: "wiped" }))).toBe(false);
  });

  test("a node without a committed cluster id accepts messages from the members that its log names", () => {
    const directory = directoryOf([]);
    directory.setConfiguration(configurationOf(["N", "A"]));
    expect(directory.acceptsMessagesOf(introduction("A"))).toBe(true);
    expect(directory.acceptsMessagesOf(introduction("B"))).toBe(false);
  });

  test("a node with a committed cluster id accepts messages from every peer that has the same cluster id", () => {
    const directory = find(directoryOf(listOf("A"), { clusterId: "cluster" }), "A");
    expect(directory.acceptsMessagesOf(introduction("A"))).toBe(false);
    expect(directory.acceptsMessagesOf(introduction("A", { clusterId: "elsewhere" }))).toBe(false);
    expect(directory.acceptsMessagesOf(introduction("A", { clusterId: "cluster" }))).toBe(true);
    expect(directory.acceptsMessagesOf(introduction("B", { clusterId: "cluster" }))).toBe(true);
  });
});

describe("the cluster id", () => {
  test("a node adopts a peer's committed cluster id only if both nodes have the same first log entry", () => {
    const directory = find(directoryOf(listOf("A", "B")), "A");
    const bound = introduction("A", { clusterId: "cluster" });
    directory.recordAnswer(a, bound);
    expect(directory.clusterId).toBe(null);
    directory.setConfiguration(configurationOf(["N", "A", "B"], [], "another"));
    directory.recordIntroduction(bound);
    expect(directory.clusterId).toBe(null);
    directory.setConfiguration(configurationOf(["N", "A", "B"]));
    directory.recordIntroduction(introduction("A"));
    expect(directory.clusterId).toBe(null);
    directory.recordIntroduction(bound);
    expect(directory.clusterId).toBe("cluster");
  });
});

describe("addresses to probe", () => {
  test("discovery probes every address whose peer is unidentified, rejected or not yet a member", () => {
    const directory = find(directoryOf(listOf("A", "B")), "A");
    expect(directory.discovery.addressesToAsk()).toEqual([b]);
    directory.setConfiguration(configurationOf(["N", "B"], ["C"]));
    // A is probed because it is not a member yet. C is not in the peer list, but is probed because its voter slot is
    // unclaimed.
    expect(directory.discovery.addressesToAsk()).toEqual([a, b, c]);
    find(directory, "B");
    directory.setConfiguration(configurationOf(["N", "B", "A"]));
    expect(directory.discovery.addressesToAsk()).toEqual([]);
  });
});

test("a node's peers come from the peer list until the log has a configuration", () => {
  const directory = find(directoryOf([...listOf("A"), { address: b, id: "B" }]), "A");
  expect(directory.known.peers()).toEqual([
    { id: "A", address: a },
    { id: "B", address: b },
  ]);
  directory.setConfiguration(configurationOf(["N", "A"], ["C"]));
  expect(directory.known.peers()).toEqual([
    { id: "A", address: a },
    { id: null, address: c },
  ]);
  expect(directory.known.memberIds()).toEqual(["N", "A"]);
  expect([directory.known.storeIdOf("A"), directory.known.storeIdOf("B")]).toEqual([storeOf("A"), null]);
});

describe("the cluster version", () => {
  const members = { clusterId: "cluster" };
  const bound = () => {
    const directory = directoryOf(listOf("A", "B"), members);
    directory.setConfiguration(configurationOf(["N", "A", "B"]));
    return directory;
  };

  test("a stored cluster below the automatic version rises to it without waiting for reports", () => {
    expect(bound().versions.next()).toEqual([{ level: AUTOMATIC_CLUSTER_VERSION, knownBy: ["N", "A", "B"] }]);
  });

  test("the identity that a node sends with each RPC includes the cluster version", () => {
    const directory = bound();
    expect(directory.introduction()).toMatchObject({ version: 1, level: AUTOMATIC_CLUSTER_VERSION });
    directory.setConfiguration({ ...configurationOf(["N", "A", "B"]), level: AUTOMATIC_CLUSTER_VERSION });
    expect(directory.introduction()).toMatchObject({
      version: AUTOMATIC_CLUSTER_VERSION,
      level: AUTOMATIC_CLUSTER_VERSION,
    });
    expect(directory.versions.next()).toEqual([]);
  });
});
