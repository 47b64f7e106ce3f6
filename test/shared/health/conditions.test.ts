import { expect, onTestFinished, test, vi } from "vitest";
import { RaftLiteError } from "../../../shared/errors.ts";
import { CHECKS } from "../../../shared/health/conditions.ts";
import { Rooms } from "../../../shared/node/wiring.ts";
import { TEXT_SCHEMA } from "../../../shared/storage/entry.ts";
import type { World } from "../../support/virtual/world.ts";
import { cluster } from "../../support/virtual/world.ts";

/** The words by which the test recognises each condition in a response. */
const WORDS = {
  stopping: "is stopping",
  "not-a-member": "<no slot>",
  quarantined: "<older copy>",
  contradicted: "contradicts entries",
  diverged: "<logs differ>",
  "program-too-old": "<unknown command>",
  "unfit-program": "<unreadable state>",
  "no-data": "has no data yet: try",
  "follower-lost-entries": "has lost entries",
  "no-snapshot-space": "snapshot",
  "no-leader": "no leader is known",
  "contact-lost": "no contact with",
  "commits-stalled": "<stalled>",
  "catching-up": "<behind>",
  discovery: "<auto-join waits>",
  "leader-unreachable": "<one-way link>",
  "rpcs-refused": "<proxy>",
  "no-majority": "<peers down>",
};
type Name = keyof typeof WORDS;
const NAMES = Object.keys(WORDS) as Name[];

/** Starts a cluster whose leader's detectors report the conditions in `active`. */
async function leaderWith(active: ReadonlySet<Name>): Promise<{ world: World; loop: Rooms }> {
  const open = vi.spyOn(Rooms, "open");
  onTestFinished(() => open.mockRestore());
  const world = await cluster();
  const loops: Rooms[] = await Promise.all(open.mock.results.map(({ value }) => value));
  const loop = loops.find((one) => one.state.id === world.leader.id)!;
  const { state: context, membership: peers, watch } = loop;
  const define = <Part>(part: Part, key: keyof Part, get: () => unknown) =>
    Object.defineProperty(part, key, { get, set: () => {} });
  const text = (name: Name) => () => (active.has(name) ? WORDS[name] : null);
  const coded = (name: Name, code: string) => () =>
    active.has(name) ? { code, message: WORDS[name] } : null;
  const { view } = context.durable;
  define(context.turns, "isOpen", () => !active.has("stopping"));
  define(context.durable, "view", () => ({
    ...view,
    contradictedBy: active.has("contradicted") ? "X" : null,
    peers: view.peers.map((peer) => ({ ...peer, lostEntries: active.has("follower-lost-entries") })),
  }));
  define(context.peerRecords, "problem", text("quarantined"));
  define(context.applier, "problem", text("program-too-old"));
  define(context.catchUp, "hasData", () => !active.has("no-data"));
  define(context.catchUp, "problem", text("catching-up"));
  define(context.diskQuota, "lackingForSnapshot", () => Number(active.has("no-snapshot-space")));
  define(context.fitness, "problem", coded("unfit-program", "migration-failed"));
  define(peers.divergence, "problem", text("diverged"));
  define(peers.directory.discovery, "outside", coded("not-a-member", "not-a-member"));
  peers.directory.problems.describe = text("discovery");
  watch.leaderProblem = text("leader-unreachable");
  watch.writeProblem = text("commits-stalled");
  watch.callProblem = text("rpcs-refused");
  watch.majorityProblem = text("no-majority");
  context.raft.contactAt = () =>
    active.has("no-leader") ? null : context.clock.now() - (active.has("contact-lost") ? 60_000 : 0);
  return { world, loop };
}

const OPTIONS = { timeoutMs: 5000, forward: true };
const AT_ARRIVAL = [
  "stopping: stopping none",
  "quarantined: no-leader none",
  "unfit-program: migration-failed none",
];
const BAD_DATA = ["quarantined", "contradicted", "diverged"];
const BAD_LOG = ["quarantined", "diverged", "contradicted", "follower-lost-entries"];

/** Rejects only if the node has rejected `request` immediately, before its next loop turn. */
const atOnce = (request: Promise<unknown>) => Promise.race([request, null]);

function healthReason({ status }: Rooms): string | null {
  const health = status.health();
  return health.healthy ? null : health.reason;
}

test.each<[string, (loop: Rooms, world: World) => unknown, string[]]>([
  [
    "a write",
    ({ replica }) =>
      atOnce(replica.writes.execute({ schema: TEXT_SCHEMA, bytes: Buffer.from("SET a 1") }, OPTIONS)),
    AT_ARRIVAL,
  ],
  ["a read", ({ replica }) => atOnce(replica.reads.read(OPTIONS)), AT_ARRIVAL],
  ["a session renewal", ({ replica }) => atOnce(replica.renewals.renew("session", OPTIONS)), AT_ARRIVAL],
  [
    "a blocking read",
    ({ replica }) => atOnce(replica.reads.wait(() => () => {}, { waitMs: 5000 })),
    ["stopping: stopping none"],
  ],
  [
    "a retried write",
    ({ replica, state }) => {
      state.applier.dedup.calls.indexOf = () => 1;
      return replica.writes.execute(
        { schema: TEXT_SCHEMA, bytes: new Uint8Array() },
        { ...OPTIONS, call: { id: "a", until: 0 } },
      );
    },
    BAD_DATA.map((name) => `${name}: no-leader unknown`),
  ],
  [
    "a pending request",
    ({ replica, state }, world) => {
      const read = new Promise<void>((resolve, reject) =>
        replica.reads.add({ deadline: Number.POSITIVE_INFINITY, resolve, reject }),
      );
      state.turns.schedule();
      read.catch(() => {});
      return world.run(1).then(() => atOnce(read));
    },
    [
      "not-a-member: not-a-member none",
      "unfit-program: migration-failed none",
      "program-too-old: program-too-old none",
    ],
  ],
  [
    "a stale read",
    ({ replica }) => replica.reads.undecided(),
    [
      "not-a-member: not-a-member none",
      ...BAD_DATA.map((name) => `${name}: no-leader none`),
      "program-too-old: program-too-old none",
      "no-data: no-data none",
    ],
  ],
  [
    "a stale backup",
    ({ replica }) => replica.checks.require("staleBackup", "none"),
    ["no-data: no-data none"],
  ],
  [
    "the status",
    ({ status }) => status.status(0).raft.problem,
    [...BAD_LOG, "no-snapshot-space", "unfit-program", "program-too-old", "discovery"],
  ],
  [
    "the health check",
    (loop) => healthReason(loop)?.split(" (<")[0],
    [
      ...BAD_DATA,
      ...["program-too-old", "unfit-program", "no-snapshot-space"],
      ...["no-leader", "contact-lost", "leader-unreachable", "commits-stalled", "catching-up"],
    ],
  ],
  [
    "the explanation for a missing leader",
    ({ conditions }) => conditions.whyNoLeader(),
    [...BAD_LOG, "discovery", "leader-unreachable", "no-majority"],
  ],
])(
  "when a node has several faults at once, %s reports only the relevant faults, in order of precedence",
  async (_, ask, expected) => {
    const active = new Set(NAMES);
    const { world, loop } = await leaderWith(active);
    const reported: string[] = [];
    // All error conditions are active at first. Each iteration clears the reported condition, so that the next one is
    // reported.
    while (active.size > 0) {
      const answer = await (async () => ask(loop, world))().catch((error: unknown) => error);
      const name = [...active].find((one) => String(answer).includes(WORDS[one]));
      if (name === undefined) break;
      active.delete(name);
      reported.push(
        answer instanceof RaftLiteError ? `${name}: ${answer.code} ${answer.details.outcome}` : name,
      );
    }
    expect(reported).toEqual(expected);
  },
);

test.each(["request", "pending"] as const)(
  "each condition of the row `%s` blocks by itself, and no other does",
  async (kind) => {
    const active = new Set<Name>();
    const { loop } = await leaderWith(active);
    const row: readonly string[] = CHECKS[kind];
    for (const name of NAMES) {
      active.add(name);
      expect(loop.conditions.blockerOf(kind)?.name).toBe(row.includes(name) ? name : undefined);
      active.clear();
    }
  },
);

test.each<[Name[], string | null]>([
  [["no-leader", "discovery", "leader-unreachable"], "no leader is known (<auto-join waits>)"],
  [["no-leader", "leader-unreachable", "rpcs-refused"], "no leader is known (<one-way link>)"],
  [["catching-up", "rpcs-refused"], "<behind> (<proxy>)"],
  [["leader-unreachable", "rpcs-refused"], "<one-way link>"],
  [["leader-unreachable", "discovery"], "<one-way link> (<auto-join waits>)"],
  [["commits-stalled", "discovery"], "<stalled>"],
  [["diverged", "discovery"], "<logs differ>"],
  [["discovery", "rpcs-refused"], null],
])("under the conditions %j, the health check gives the reason %j", async (names, reason) => {
  const { loop } = await leaderWith(new Set(names));
  expect(healthReason(loop)).toBe(reason);
});
