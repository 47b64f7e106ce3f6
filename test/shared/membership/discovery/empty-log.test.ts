import { expect, test } from "vitest";
import type { Machine } from "../../../support/virtual/machine.ts";
import { addressOf } from "../../../support/virtual/machine.ts";
import {
  join,
  membersAt,
  remove,
  rolesOf,
  storedAddresses,
  untilVoters,
} from "../../../support/virtual/members.ts";
import { cluster, isCaughtUp, World } from "../../../support/virtual/world.ts";

/** Tests nodes whose peers change addresses before the first entry arrives. Such a node has only its peer list to go by. */

const timeouts = (ms: number) => ({
  heartbeatMs: 100,
  electionTimeoutMinMs: ms,
  electionTimeoutMaxMs: ms * 1.2,
});
/** A times out first, so it wins every election that it can take part in. */
const timings = { A: timeouts(800), B: timeouts(5000), C: timeouts(5000) };

/** Drops the RPCs that bring entries to node `id`, but not its heartbeats. */
function withholdLog(world: World, id: string): void {
  world.fate = ({ body }, to) => (to?.id === id && body.includes('"entries":[{') ? "lost" : "arrives");
}

async function joinWithoutLog(via: string): Promise<{ world: World; A: Machine; D: Machine }> {
  const world = await cluster(["A", "B", "C"], { timings });
  withholdLog(world, "D");
  const D = await join(world, "D", via);
  await world.until(() => D.leaderId === "A");
  return { world, A: world.machine("A"), D };
}

/** Restarts the leader at a new address, and waits until `follower` has found it there. */
async function moveLeader(world: World, follower: Machine): Promise<void> {
  const { leader } = world;
  leader.crash();
  leader.address = addressOf("elsewhere");
  await leader.start();
  await world.until(() => leader.leads && follower.status.term === leader.status.term);
}

async function restartLeadersUntil(world: World, isDone: () => boolean): Promise<void> {
  for (let tries = 0; tries < 20 && !isDone(); tries++) {
    const { leader } = world;
    leader.crash();
    await leader.start();
    await world.until(() => world.leaders.length > 0);
  }
  expect(isDone()).toBe(true);
}

test("a joining node gets the log if it finds a moved leader before a member names the new address", {
  tags: "long",
}, async () => {
  const { world, A, D } = await joinWithoutLog("B");
  const { fate } = world;
  world.fate = (rpc, to) => (rpc.from === D && to !== undefined && to !== A ? "lost" : fate(rpc, to));
  await moveLeader(world, D);
  world.fate = fate;
  await world.until(() => D.raft.peers.some(({ address }) => address === A.address));
  world.heal();
  await untilVoters(world, "A", "B", "C", "D");
});

test("a joining node whose only peer has moved and lost the leadership joins once its list is corrected", {
  tags: "long",
}, async () => {
  const { world, A, D } = await joinWithoutLog("A");
  await moveLeader(world, D);
  world.isolate(A, D);
  await world.until(() => world.leaders.some((leader) => leader !== A));
  D.crash();
  world.heal();
  D.options = { peers: [{ id: null, address: A.address }] };
  await D.start();
  await untilVoters(world, "A", "B", "C", "D");
});

test.for(["leader", "follower"])(
  "a joining node stays out of another cluster whose %s takes over a moved peer's address",
  { tags: "long" },
  async (role) => {
    const { world, A, D } = await joinWithoutLog("A");
    await moveLeader(world, D);
    for (const member of ["A", "B", "C"]) world.machine(member).crash();

    const others = [world.add("X", ["Y"]), world.add("Y", ["X"])];
    for (const other of others) await other.start();
    await world.until(() => others.every((other) => isCaughtUp(world, other)));
    const heir = others.find(({ leads }) => leads === (role === "leader"))!;
    world.balancers.set(A.address, () => heir.address);
    await world.run(5000);
    expect(rolesOf(await membersAt(world, world.leader))).toEqual(["X voter", "Y voter"]);
    expect(D.raft.clusterId).toBe(null);
  },
);

test("an initial member reports a leader at an address listed for another node, and follows the next leader", {
  tags: "long",
}, async () => {
  const world = new World(["A", "B", "C"], { timings });
  const [A, B, C] = world.machines as [Machine, Machine, Machine];
  withholdLog(world, "C");
  for (const machine of world.machines) {
    machine.listsIds = true;
    await machine.start();
  }
  await world.until(() => A.leads && isCaughtUp(world, B) && storedAddresses(A).C !== undefined);
  C.crash();
  await join(world, "D", "A");
  await untilVoters(world, "A", "B", "C", "D");
  await remove(world, A, "B");
  B.crash();
  B.address = addressOf("gone");
  const E = world.add("E", ["A"], addressOf("B"));
  E.joins = {};
  await E.start();
  await untilVoters(world, "A", "C", "D", "E");
  await restartLeadersUntil(world, () => E.leads);

  world.heal();
  await C.start();
  await world.run(3000);
  expect(C.raft.lastIndex).toBe(0);
  expect(C.eventsOf("refused").map(({ message }) => message)).toContain(
    "http://b.example is listed as node B but identifies itself as node E",
  );
  E.crash();
  await world.until(() => isCaughtUp(world, C));
});
