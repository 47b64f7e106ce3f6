import { expect, test } from "vitest";
import { defineObject } from "../../../shared/programs/objects/define-object.ts";
import { persistenceOf } from "../../../shared/replica/state-machine/persistence-kinds.ts";
import type { StateMachine } from "../../../shared/replica/state-machine/state-machine.ts";
import type { LogEntry } from "../../../shared/storage/entry.ts";
import { KeyValueStore } from "../../../shared/store/key-value-store.ts";
import { begin, partsOf, restored } from "../../support/virtual/backups.ts";
import { HOUR, holders, put } from "../../support/virtual/expiry.ts";
import type { Machine } from "../../support/virtual/machine.ts";
import { introduceAs } from "../../support/virtual/older-release.ts";
import { Waiting } from "../../support/virtual/waiting.ts";
import { cluster, RARE_HEARTBEATS, World } from "../../support/virtual/world.ts";

/**
 * Tests when a cluster rises to the cluster version of expiring keys, and that stores and objects refuse each other's cluster
 * version.
 */

const REFUSED = { code: "older-members", status: 409, details: { outcome: "none" } };
/** What a program without expiring keys, such as a wrapper around the store, reports. */
const NO_EXPIRY = { extraLevel: undefined };

const counter = defineObject({
  initial: () => ({ count: 0 }),
  commands: { add: (state) => ++state.count },
});

function add({ node }: Machine): Waiting<unknown> {
  const { schema, bytes } = counter.commands.add();
  return new Waiting(node.execute(schema, bytes, { timeoutMs: 5000, forward: true }));
}

/** A program around the store that forwards its members by name. */
function wrapper(): StateMachine {
  const store = new KeyValueStore();
  return {
    open: (storage, applied, fail) => store.open(storage, applied, fail),
    apply: (entry) => store.apply(entry),
    flush: () => store.flush(),
    describe: (schema, bytes) => store.describe(schema, bytes),
    levelOf: (schema, bytes) => store.levelOf(schema, bytes),
    followLevel: (level) => store.followLevel(level),
  };
}

async function deploy(world: World, machine: Machine, program: Machine["program"]): Promise<void> {
  machine.crash();
  machine.program = program;
  await machine.start();
  await world.run(3000);
}

/** Adds the tables of `other` to the machine's storage. Without them, a node of that kind would not even start. */
async function openAsEarlierRelease(world: World, { storage }: Machine, other: StateMachine): Promise<void> {
  persistenceOf(other, storage, { fail() {}, cannotStore() {} });
  other.open(storage, 0);
  await world.answer(new Waiting(storage.sync()));
}

async function started(world: World): Promise<World> {
  for (const machine of world.machines) await machine.start();
  await world.until(() => world.leaders.length === 1 && world.machines.every(({ knowsAll }) => knowsAll));
  await world.answer(world.leader.read());
  await world.run(1000);
  return world;
}

const levels = ({ machines }: World) => machines.filter(({ isUp }) => isUp).map(({ raft }) => raft.level);

test("a store stays at cluster version 6 until the first expiring put, which may come from a follower", async () => {
  const world = await cluster();
  await world.answer(put(world.leader, "plain"));
  await world.run(5000);
  expect(levels(world)).toEqual([6, 6, 6]);
  await world.answer(put(world.followers[0]!, "code", { inMs: HOUR }), 100);
  expect(levels(world)).toEqual([8, 8, 8]);
});

test("a first expiring put whose timeout is shorter than a round trip times out, and blames no member", async () => {
  const world = await cluster();
  await world.run(5000);
  const hurried = put(world.followers[0]!, "code", { inMs: HOUR }, 1);
  await expect(world.answer(hurried)).rejects.toMatchObject({
    code: "timeout",
    status: 503,
    details: { outcome: "none" },
  });
  await world.run(5000);
  expect(holders(world, "code")).toBe("");
});

test("a leader that has not heard a member's release refuses even such a put", async () => {
  const world = await cluster();
  world.machine("C").crash();
  for (const one of world.machines.slice(0, 2)) await deploy(world, one, null);
  await world.answer(world.machine("A").read());
  await expect(world.answer(put(world.leader, "code", { inMs: HOUR }, 1))).rejects.toMatchObject(REFUSED);
});

test("while an older member is up, every node refuses an expiring put, and the leader does so at once", async () => {
  const world = new World(["A", "B", "C"]);
  introduceAs(world, "C", NO_EXPIRY);
  await started(world);
  await expect(world.answer(put(world.machine("A"), "code", { inMs: HOUR }), 10)).rejects.toMatchObject(
    REFUSED,
  );
  await expect(world.answer(put(world.machine("B"), "code", { inMs: HOUR }))).rejects.toMatchObject(REFUSED);
  await world.run(5000);
  expect([levels(world), holders(world, "code")]).toEqual([[6, 6, 6], ""]);
});

test.each([
  ["older", "A"],
  ["older", "B"],
  ["unknown", "B"],
])(
  "a silent member that is %s holds the cluster version back for ten minutes; a put at %s then succeeds",
  { tags: "long" },
  async (kind, id) => {
    const world = new World(["A", "B", "C"], { timings: RARE_HEARTBEATS });
    if (kind === "older") introduceAs(world, "C", NO_EXPIRY);
    await started(world);
    world.machine("C").crash();
    if (kind === "unknown") for (const one of world.machines.slice(0, 2)) await deploy(world, one, null);
    await world.run(570_000);
    await expect(world.answer(put(world.machine(id), "code", { inMs: HOUR }))).rejects.toMatchObject(REFUSED);
    await world.run(60_000);
    expect(levels(world)).toEqual([6, 6]);
    await world.answer(put(world.machine(id), "code", { inMs: HOUR }));
    expect(levels(world)).toEqual([8, 8]);
    if (kind === "unknown") return;
    await world.machine("C").start();
    await world.run(5000);
    expect(holders(world, "code")).toBe("AB");
    expect(world.leader.eventsOf("refused").at(-1)?.message).toContain(
      "this cluster is at level 8: run the key-value store there",
    );
  },
);

test("a stall of the leader does not restart its ten minutes of waiting for a silent member", {
  tags: "long",
}, async () => {
  const world = await started(new World(["A", "B", "C"], { timings: RARE_HEARTBEATS }));
  world.machine("C").crash();
  for (const one of world.machines.slice(0, 2)) await deploy(world, one, null);
  await world.run(10_000);
  const { leader } = world;
  const { term } = leader.status;
  for (let stall = 0; stall < 3; stall++) {
    await expect(world.answer(put(leader, "code", { inMs: HOUR }))).rejects.toMatchObject(REFUSED);
    leader.pause();
    await world.run(10_000);
    await leader.resume();
    await world.run(205_000);
  }
  expect(leader.eventsOf("late-wake")).toHaveLength(3);
  expect(leader.status.term).toBe(term);
  await world.answer(put(leader, "code", { inMs: HOUR }));
  expect(levels(world)).toEqual([8, 8]);
});

test.each(["A", "B"])("the refusal at %s names a member that is silent and unknown", async (id) => {
  const world = await cluster();
  world.machine("C").crash();
  for (const one of world.machines.slice(0, 2)) await deploy(world, one, null);
  await expect(world.answer(put(world.machine(id), "code", { inMs: HOUR }))).rejects.toMatchObject({
    ...REFUSED,
    message: expect.stringContaining(`(member C has not reported its release to node ${id})`),
  });
});

test("the refusal names an older member, also at a follower that takes it for a current one", async () => {
  const world = new World(["A", "B", "C"]);
  const { receive } = world.machine("B");
  introduceAs(world, "C", NO_EXPIRY);
  world.machine("B").receive = receive;
  world.cut.add("B>C");
  await started(world);
  const refusalAt = (id: string) => world.answer(put(world.machine(id), "code", { inMs: HOUR }));
  await expect(refusalAt("A")).rejects.toThrow("(member C last ran an older release or program)");
  await expect(refusalAt("B")).rejects.toThrow("(leader A may be waiting for member C)");
});

/**
 * Raises the cluster version while a follower gets no entries. Its election timeout is long, so it keeps its leader for a
 * while.
 */
async function withFollowerBehind(timings = RARE_HEARTBEATS): Promise<{ world: World; late: Machine }> {
  const world = await cluster(["A", "B", "C"], { timings });
  await world.run(1000);
  const late = world.followers[0]!;
  world.fate = ({ body }, to) => (to === late && body.includes('"entries":[{') ? "lost" : "arrives");
  await world.answer(put(world.leader, "first", { inMs: HOUR }));
  return { world, late };
}

test.each([
  ["does not know it yet", 0],
  ["knows it", 8000],
])("a follower that is behind, and %s, holds an expiring put until it has caught up", async (_, afterMs) => {
  const { world, late } = await withFollowerBehind();
  await world.run(afterMs);
  const held = put(late, "code", { inMs: HOUR }, 30_000);
  await world.run(5000);
  expect([held.isPending, late.raft.level]).toEqual([true, 6]);
  world.heal();
  await world.answer(held);
  expect(holders(world, "code")).toContain(late.id);
});

test.each([
  ["is catching up", 8000, 1500, "it is catching up"],
  ["is catching up", 8000, 500, "it is catching up"],
  ["is cut off", 0, 1500, "timed out checking"],
  ["is cut off", 0, 500, "timed out checking"],
])(
  "at a follower that %s (%i ms), an expiring put times out after %i ms",
  async (how, afterMs, timeoutMs, cause) => {
    const { world, late } = await withFollowerBehind();
    if (how === "is cut off") world.isolate(late);
    await world.run(afterMs + 10);
    await expect(world.answer(put(late, "code", { inMs: HOUR }, timeoutMs))).rejects.toMatchObject({
      code: "timeout",
      status: 503,
      message: expect.stringContaining(cause),
      details: { outcome: "none" },
    });
  },
);

/** A follower's election timeout is several heartbeats long, as on Durable Objects. */
const SLOW = { heartbeatMs: 500, electionTimeoutMinMs: 2000, electionTimeoutMaxMs: 4000 };

test("at a follower that hears its leader but lags, an expiring put with a short timeout blames no member", async () => {
  const { world, late } = await withFollowerBehind({ A: SLOW, B: SLOW, C: SLOW });
  await expect(world.answer(put(late, "code", { inMs: HOUR }, 900))).rejects.toMatchObject({
    code: "timeout",
    details: { outcome: "none" },
  });
});

test.each([500, 1001])(
  "while an older member is up, a follower refuses an expiring put whose timeout is %i ms",
  async (timeoutMs) => {
    const world = new World(["A", "B", "C"], { timings: RARE_HEARTBEATS });
    introduceAs(world, "C", NO_EXPIRY);
    await started(world);
    const follower = world.followers.find(({ id }) => id !== "C")!;
    await expect(world.answer(put(follower, "code", { inMs: HOUR }, timeoutMs))).rejects.toMatchObject(
      REFUSED,
    );
  },
);

test("a member that wraps the store keeps the cluster at version 6, and names the reason", async () => {
  const world = new World(["A", "B", "C"]);
  world.machine("C").program = wrapper;
  await started(world);
  for (const machine of world.machines)
    await expect(world.answer(put(machine, "code", { inMs: HOUR }))).rejects.toMatchObject(REFUSED);
  await expect(world.answer(put(world.machine("C"), "code", { inMs: HOUR }))).rejects.toThrow(
    /wraps the key-value store/,
  );
  await world.answer(put(world.machine("C"), "plain"));
  expect(levels(world)).toEqual([6, 6, 6]);
});

test("a subclass of the store expires keys", async () => {
  const world = new World(["A"]);
  const store = new (class extends KeyValueStore {})();
  world.machine("A").program = () => store;
  await started(world);
  await world.answer(put(world.leader, "code", { inMs: 1000 }));
  await world.until(() => store.get("code") === null, 1500);
});

test("a subclass that ignores deletions gets a warning, and does not have its log filled with expiries", async () => {
  const world = new World(["A"]);
  class Keeping extends KeyValueStore {
    override apply(entry: LogEntry) {
      return this.deletes(entry.data.schema, entry.data.bytes) ? null : super.apply(entry);
    }
  }
  world.machine("A").program = () => new Keeping();
  const { leader } = await started(world);
  await world.answer(put(leader, "code", { inMs: 1000 }));
  const { lastIndex } = leader.raft;
  await world.run(25_000);
  expect(leader.raft.lastIndex - lastIndex).toBe(3);
  expect(leader.eventsOf("notice")).toMatchObject([
    { message: expect.stringContaining("has not deleted expired keys") },
  ]);
});

test.each(["A", "C"])(
  "with a store at %s beside two objects, neither kind raises the cluster version",
  async (id) => {
    const world = new World(["A", "B", "C"]);
    for (const machine of world.machines) if (machine.id !== id) machine.program = () => counter.create();
    await started(world);
    await expect(world.answer(add(world.machine("B")))).rejects.toMatchObject(REFUSED);
    await expect(world.answer(put(world.machine(id), "code", { inMs: HOUR }))).rejects.toMatchObject(REFUSED);
    await world.run(3000);
    expect(levels(world)).toEqual([6, 6, 6]);
  },
);

test("a store of a later release, which knows a higher cluster version, also counts as knowing cluster version 8", async () => {
  const world = new World(["A", "B", "C"]);
  introduceAs(world, "C", { extraLevel: 9 });
  await started(world);
  await world.answer(put(world.leader, "code", { inMs: HOUR }));
  await world.until(() => holders(world, "code") === "ABC");
});

test("a store tells its peers cluster version 6, because earlier releases would take 8 to include an object's cluster version", async () => {
  const world = await cluster();
  const told = new Set<unknown>();
  world.fate = ({ body }) => {
    told.add(JSON.parse(body).level);
    return "arrives";
  };
  await world.answer(put(world.leader, "code", { inMs: HOUR }));
  expect([...told]).toEqual([6]);
});

test("a store serves neither an object's data nor its backup, and is refused by the object's members", async () => {
  const world = new World(["A", "B", "C"]);
  for (const machine of world.machines) machine.program = () => counter.create();
  await started(world);
  await world.answer(add(world.leader));
  await world.run(1000);
  const backup = partsOf(await begin(world, world.leader));
  const store = world.followers[0]!;
  await openAsEarlierRelease(world, store, new KeyValueStore());
  await deploy(world, store, null);
  await expect(world.answer(put(store, "code", { inMs: HOUR }))).rejects.toThrow(/converted by defineObject/);
  expect(world.leader.eventsOf("refused").at(-1)).toMatchObject({ code: "protocol-version" });
  expect(levels(world)).toEqual([7, 7, 7]);
  await expect(restored(world, backup)).rejects.toThrow(/table raft_state/);
});

test.each([
  ["an object", () => counter.create()],
  ["a wrapper", wrapper],
])(
  "%s does not serve the data of a store with expiries, and is refused by its members",
  async (_, program) => {
    const world = await cluster();
    await world.answer(put(world.leader, "code", { inMs: HOUR }));
    await world.run(5000);
    const other = world.followers[0]!;
    if (program !== wrapper) await openAsEarlierRelease(world, other, program());
    await deploy(world, other, program);
    await expect(world.answer(other.read())).rejects.toThrow(/keys that expire/);
    expect(world.leader.eventsOf("refused").at(-1)?.message).toContain(
      "runs a program that cannot expire keys",
    );
    await deploy(world, other, null);
    await world.answer(other.read());
    expect(holders(world, "code")).toBe("ABC");
  },
);
