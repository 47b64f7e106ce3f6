import { expect, test, vi } from "vitest";
import { IS_PROTECTED } from "../../ec2-node/http/protection.ts";
import type { JoiningNode } from "../../ec2-node/join-cluster.ts";
import { followJoining } from "../../ec2-node/join-cluster.ts";
import type { NodeStatus } from "../../shared/health/status.ts";
import type { MemberStatus } from "../../shared/replica/messages.ts";
import type { NodeTrace } from "../../shared/replica/observe/events.ts";

const time = { now: 0 };

/** Advances the fake clock. Returns false after ten minutes, to simulate that the node was stopped. */
async function pause(ms: number): Promise<boolean> {
  time.now += ms;
  return time.now <= 600_000;
}

/**
 * The times, in seconds after its start, at which a node hears from a leader, catches up, becomes a voter, and loses the
 * leader. An omitted event never happens.
 */
type Course = Partial<Record<"leader" | "data" | "vote" | "cut", number>>;

async function reported(course: Course, { stays = false, lag = 0, refusal = "" } = {}): Promise<NodeTrace[]> {
  time.now = 0;
  vi.spyOn(performance, "now").mockImplementation(() => time.now);
  const has = (what: keyof Course) => time.now >= 1000 * (course[what] ?? Number.POSITIVE_INFINITY);
  const node: JoiningNode = {
    id: "D",
    status: () =>
      ({
        leader: has("leader") ? "A" : null,
        raft: {
          clusterId: has("data") ? "c" : null,
          problem: refusal || null,
          peers: [{ id: "A", ...(has("cut") && { problem: "does not answer" }) }],
        },
      }) as unknown as NodeStatus,
    async members() {
      if (!has("leader")) throw new Error("no leader");
      return [{ id: "D", role: has("vote") ? "voter" : "learner", lag } as MemberStatus];
    },
    health: () => (has("data") ? { healthy: true } : { healthy: false, reason: "it has no data yet" }),
  };
  const traces: NodeTrace[] = [];
  await followJoining(node, stays, (trace) => traces.push(trace), pause);
  return traces;
}

test("a joining node gives up when no cluster has responded for 30 s", async () => {
  await expect(reported({})).rejects.toMatchObject({ code: "no-cluster" });
  expect(Math.round(time.now / 1000)).toBe(30);
});

test("a joining node that is never added is told to use --peers, in case the initial members keep a slot for it", async () => {
  await expect(reported({})).rejects.toThrow("start it with --peers instead of --join");
});

test("a joining node gives a protected node 5 s to look up its name, and accepts other refusals at once", async () => {
  const refusal = `node A ${IS_PROTECTED}`;
  expect(await reported({ leader: 3, data: 3, vote: 3 }, { refusal })).toEqual([
    { type: "joined", role: "voter" },
  ]);
  await expect(reported({}, { refusal })).rejects.toMatchObject({ code: "join-refused", message: refusal });
  expect(time.now).toBe(5000);
  await expect(reported({}, { refusal: "its ID is taken" })).rejects.toMatchObject({ code: "join-refused" });
  expect(time.now).toBe(0);
});

test("a joining node keeps waiting for a snapshot that takes more than 30 s", async () => {
  expect(await reported({ leader: 1, data: 120, vote: 120 })).toEqual([{ type: "joined", role: "voter" }]);
});

test("a joining node gives up 30 s after its leader dies during the snapshot transfer", async () => {
  await expect(reported({ leader: 1, cut: 50 })).rejects.toMatchObject({ code: "no-cluster" });
  expect(Math.round(time.now / 1000)).toBe(80);
});

test("an existing member that starts before there is a leader logs nothing about joining", async () => {
  expect(await reported({ leader: 60, data: 0, vote: 0 })).toEqual([]);
});

test("a learner that is started without --learner logs its role once", async () => {
  expect(await reported({ leader: 0, data: 0 })).toEqual([
    { type: "joining", lag: 0 },
    { type: "joined", role: "learner" },
  ]);
});

test("a healthy learner counts as joined even if constant writes keep it one entry behind the leader", async () => {
  expect(await reported({ leader: 1, data: 2 }, { stays: true, lag: 1 })).toEqual([
    { type: "joined", role: "learner" },
  ]);
});
