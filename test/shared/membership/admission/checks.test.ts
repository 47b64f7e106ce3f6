import { expect, test } from "vitest";
import type { AdmissionFacts, RpcVerdict } from "../../../../shared/membership/admission/checks.ts";
import {
  checkHistory,
  checkIdentity,
  checkIncarnation,
  checkMembership,
  checkRequester,
  checkSender,
  checkSlot,
} from "../../../../shared/membership/admission/checks.ts";
import type { PeerRefusal } from "../../../../shared/membership/identity/peer-refusals.ts";
import type {
  IncarnationFacts,
  PeerHistory,
} from "../../../../shared/membership/identity/rollback-detector.ts";
import type { ExchangeRequest } from "../../../../shared/peers/wire/exchange.ts";
import { FIRST_CLUSTER_VERSION, KNOWN_CLUSTER_VERSION } from "../../../../shared/raft/cluster-version.ts";
import type { NodeMessage } from "../../../../shared/replica/messages.ts";
import { configurationOf, introduction, storeOf } from "../../../support/virtual/directory.ts";
import { ack } from "../../raft/support/messages.ts";

/**
 * A test case from docs/internals/bootstrap.md#admission. Each case lists how it differs from a normal RPC from member A to
 * member N.
 */

interface Case {
  readonly call?: Partial<ExchangeRequest>;
  readonly self?: Partial<AdmissionFacts>;
  readonly history?: Partial<PeerHistory>;
  readonly joinRefusal?: PeerRefusal;
  readonly incarnation?: Partial<IncarnationFacts>;
}

const complete = configurationOf(["N", "A", "B"]);
const usualRpc: ExchangeRequest = {
  ...introduction("A", { clusterId: "cluster", run: "run" }),
  to: "http://n",
  toStoreId: storeOf("N"),
  messages: [ack("A", 1, 1)],
};
const usualSelf: AdmissionFacts = {
  id: "N",
  storeId: storeOf("N"),
  clusterId: "cluster",
  configuration: complete,
  removedStoreIds: new Set(),
  size: 3,
  hasTriedAllAddresses: true,
  listsOneNodeTwice: false,
  isCommittedMember: true,
  isJoiner: false,
  isReusingId: false,
  peerStoreId: storeOf("A"),
};

function verdictOf({ joinRefusal, ...given }: Case): RpcVerdict {
  const rpc = { ...usualRpc, ...given.call };
  const self = { ...usualSelf, ...given.self };
  const history = { ownProblem: null, cloneRuns: undefined, isInGroup: false, ...given.history };
  const incarnation = { asksForClone: false, isKnown: true, ...given.incarnation };
  const refusal = checkRequester(rpc, self) ?? checkHistory(rpc, history);
  if (refusal !== null) return { type: "refuse", refusal };
  return (
    checkMembership(rpc, self, joinRefusal ?? null) ??
    checkSender(rpc, self) ??
    checkIncarnation(rpc, self, incarnation)
  );
}

function textOf(verdict: RpcVerdict): string {
  if (verdict.type === "refuse") return `refuse ${verdict.refusal.code}`;
  return verdict.type === "introduce" ? `introduce ${verdict.reason}` : verdict.type;
}

const unbound = { clusterId: null, configuration: null, isCommittedMember: false };
const stranger = { id: "X", storeId: storeOf("X"), clusterId: null, messages: [] };
const unknown = { peerStoreId: null };
const withOpenSlot = { ...unknown, configuration: configurationOf(["N", "A"], ["B"]) };
const atNewestVersion = { configuration: { ...complete, level: KNOWN_CLUSTER_VERSION } };
const withRemoved = { configuration: { ...complete, removed: [{ id: "C", storeId: storeOf("C") }] } };
const removedA = { removedStoreIds: new Set([storeOf("A")]) };
const foreign = { clusterId: "elsewhere" };
const wiped = { storeId: "wiped" };
const reusesId = { storeId: "new", clusterId: null, joins: { replaces: "A" } };
const namesake = { id: "N", storeId: "other" };
const unconfirmed = { isKnown: false };
const joinRefusal = { code: "join-refused", message: "no" };
const snapshotRequest: NodeMessage = {
  type: "SnapshotRequest",
  from: "A",
  to: "N",
  snapshot: 0,
  offset: 0,
  maxBytes: 1,
  after: 0,
};

// biome-ignore format: one case on each line
const cases: [what: string, given: Case, verdict: string][] = [
  ["a normal RPC from a member", {}, "deliver"],

  // Step 1: identity
  ["the RPC is addressed to an unknown store id", { call: { toStoreId: "earlier" } }, "refuse wrong-store"],
  ["the RPC is addressed to another member's store id", { call: { toStoreId: storeOf("B") } }, "introduce meant-for-another"],
  ["the RPC is addressed to a removed member's store id", { call: { toStoreId: storeOf("C") }, self: withRemoved }, "introduce meant-for-another"],
  ["an RPC for another member reaches a node whose membership is uncommitted", { call: { toStoreId: storeOf("B") }, self: { isCommittedMember: false } }, "refuse wrong-store"],
  ["an RPC for an unknown store id reaches a joining node", { call: { toStoreId: "earlier" }, self: { isJoiner: true } }, "introduce meant-for-another"],
  ["a foreign RPC for an unknown store id reaches a cluster with all its voters", { call: { ...foreign, toStoreId: "earlier" } }, "refuse foreign-cluster"],
  ["a foreign RPC for an unknown store id reaches a cluster with an unclaimed voter slot", { call: { ...foreign, toStoreId: "earlier" }, self: withOpenSlot }, "refuse wrong-store"],
  ["a foreign RPC for an unknown store id reaches a node without a cluster id", { call: { ...foreign, toStoreId: "earlier" }, self: unbound }, "refuse wrong-store"],
  ["a node without a cluster id has a duplicate in its peer list", { self: { ...unbound, listsOneNodeTwice: true } }, "refuse peer-list-wrong"],
  ["a node with a cluster id has a duplicate in its peer list", { self: { listsOneNodeTwice: true } }, "deliver"],
  ["the caller was removed", { self: removedA }, "refuse removed"],
  ["the caller's release is too old", { call: { release: "0.12.0" } }, "refuse protocol-version"],
  ["the caller's log has an unknown cluster version", { call: { version: KNOWN_CLUSTER_VERSION + 1 } }, "refuse protocol-version"],
  ["the caller has this node's id", { call: namesake, self: { peerStoreId: storeOf("N") } }, "refuse duplicate-id"],
  ["the caller has the id that this node takes over", { call: namesake, self: { isReusingId: true } }, "introduce own-rpc"],
  ["the caller belongs to another cluster", { call: foreign }, "refuse foreign-cluster"],
  ["the caller was wiped", { call: wiped }, "refuse wrong-store"],
  ["a caller with a cluster id does not support the cluster version", { call: { level: FIRST_CLUSTER_VERSION }, self: atNewestVersion }, "refuse protocol-version"],
  ["a caller without a cluster id does not support the cluster version", { call: { level: FIRST_CLUSTER_VERSION, clusterId: null }, self: atNewestVersion }, "introduce sender-not-accepted"],
  ["two bootstrapping nodes expect different cluster sizes", { call: { clusterId: null, size: 5 }, self: unbound }, "refuse peer-lists-differ"],
  ["this node does not know the cluster size yet", { call: { clusterId: null, size: 5 }, self: { ...unbound, size: undefined } }, "deliver"],
  ["a caller that could take an unclaimed voter slot expects another cluster size", { call: { ...stranger, size: 5 }, self: withOpenSlot }, "refuse peer-lists-differ"],
  ["a joining node expects another cluster size", { call: { ...stranger, size: 5, joins: {} }, self: unknown }, "introduce sender-not-accepted"],
  ["a member without a cluster id expects another cluster size", { call: { clusterId: null, size: 5 } }, "introduce sender-not-accepted"],
  ["a caller without a voter slot expects another cluster size", { call: { ...stranger, size: 5 }, self: unknown }, "introduce no-slot"],

  // Step 2: history
  ["this node's directory is an older copy", { history: { ownProblem: "older" } }, "refuse older-copy"],
  ["the caller's directory is an older copy", { call: { problem: "is older" } }, "refuse older-copy"],
  ["the caller is a clone", { history: { cloneRuns: ["run"] } }, "refuse runs-twice"],
  ["the caller is the original of a known clone", { history: { cloneRuns: ["other"] } }, "deliver"],

  // Step 3: membership
  ["the leader refuses the request to join", { call: { ...stranger, joins: {} }, self: unknown, joinRefusal }, "refuse join-refused"],
  ["a non-member calls, and all voter slots are taken", { call: stranger, self: unknown }, "introduce no-slot"],
  ["a non-member calls, and a voter slot is unclaimed", { call: stranger, self: withOpenSlot }, "introduce sender-not-accepted"],
  ["this node calls itself", { call: { id: "N", storeId: storeOf("N") }, self: { peerStoreId: storeOf("N") } }, "introduce own-rpc"],
  ["the caller waits to reuse a member's id", { call: reusesId }, "introduce id-still-taken"],
  ["the caller has finished reusing a member's id", { call: { joins: { replaces: "A" } } }, "deliver"],

  // Step 4: sender
  ["a member without a cluster id calls a node with a cluster id", { call: { clusterId: null } }, "introduce sender-not-accepted"],
  ["a member without a cluster id requests a snapshot", { call: { clusterId: null, messages: [snapshotRequest] } }, "deliver"],
  ["a non-member requests a snapshot", { call: { ...stranger, messages: [snapshotRequest] }, self: withOpenSlot }, "introduce sender-not-accepted"],
  ["a node without a cluster id has identified the caller", { self: unbound }, "deliver"],
  ["a node without a cluster id has not identified the caller", { self: { ...unbound, ...unknown } }, "introduce sender-not-accepted"],
  ["a node without a cluster id has not tried all peer addresses", { self: { ...unbound, hasTriedAllAddresses: false } }, "introduce sender-not-accepted"],

  // Step 5: incarnation
  ["the caller asks for a clone of this node", { incarnation: { asksForClone: true } }, "introduce asks-for-clone"],
  ["the RPC has no messages", { call: { messages: [] } }, "introduce no-messages"],
  ["a restarted peer sends an RPC without messages", { call: { messages: [] }, incarnation: unconfirmed }, "introduce new-incarnation"],
  ["a restarted peer calls to verify this node's incarnation", { call: { messages: [], asksFor: "own" }, incarnation: unconfirmed }, "introduce no-messages"],
  ["a restarted peer sends messages", { incarnation: unconfirmed }, "ask-back"],
  ["a member that this node does not know yet sends messages", { self: unknown, incarnation: unconfirmed }, "deliver"],

  // If an RPC fails two checks, the earlier check determines the verdict.
  ["the caller was removed and also belongs to another cluster", { call: foreign, self: removedA }, "refuse removed"],
  ["the caller has both another cluster id and another store id", { call: { ...foreign, ...wiped } }, "refuse foreign-cluster"],
  ["the caller's directory is both an older copy and a clone", { call: { problem: "is older" }, history: { cloneRuns: ["run"] } }, "refuse older-copy"],
];

test.each(cases)("peer admission gives the documented verdict: %s", (_what, given, verdict) => {
  expect(textOf(verdictOf(given))).toBe(verdict);
});

test("a node whose peer list names one node twice still accepts RPC responses, so that it can notice a correction", () => {
  const self = { ...usualSelf, ...unbound, listsOneNodeTwice: true };
  expect(checkIdentity(usualRpc, self, "http://a")).toBeNull();
});

test("a node with an empty log stays out of a cluster that has no voter slot for it", () => {
  const response = introduction("A", { clusterId: "cluster", noPlace: true });
  expect(checkSlot(response, { ...usualSelf, ...unbound }, "http://a")?.code).toBe("not-a-member");
  expect(checkSlot(response, { ...usualSelf, clusterId: null }, "http://a")).toBeNull();
});
