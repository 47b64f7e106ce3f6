import { afterEach, describe, expect, it, vi } from "vitest";
import { defineObject } from "../../../shared/programs/objects/define-object.ts";
import type { GroupHandle, GroupMachine } from "../../../worker/groups/handle.ts";
import { until } from "../../support/until.ts";
import { ids } from "../support/cluster.ts";
import { refusedCalls } from "../support/object-calls.ts";
import { counter, pause, Stage } from "../support/stage.ts";

const HOUR = 3_600_000;

const timer = defineObject({
  initial: () => ({ at: null as number | null, count: 0 }),
  commands: {
    set: (state, at: number | null) => void Object.assign(state, { at }),
    add: (state) => ++state.count,
  },
  reads: { at: (state) => state.at, count: (state) => state.count },
  alarmAt: (state) => state.at,
});

type Timer = GroupHandle<typeof timer>;

function staged(work: (group: Timer, runs: number) => unknown = (group) => group.set(null)) {
  const runs: { name: string; time: number }[] = [];
  const stage = new Stage({
    machine: timer,
    alarm: (group, name) => work(group, runs.push({ name, time: Date.now() })),
  });
  return { stage, runs, room: stage.groups.getByName("room") };
}

function alarmsOf(stage: Stage<typeof timer>): Promise<(number | null)[]> {
  return Promise.all(ids.map((id) => stage.alarmOf(id)));
}

function hasNoAlarm(stage: Stage<typeof timer>): Promise<true> {
  return until("no member has an alarm", async () => (await alarmsOf(stage)).every((at) => at === null));
}

describe.concurrent("the alarm of a group", () => {
  it("an evicted group's alarm fires once, not early, and is then cleared", async () => {
    const { stage, runs, room } = staged();
    await room.add();
    const at = Date.now() + 4000;
    await room.set(at);
    await stage.evict();
    await hasNoAlarm(stage);
    expect(runs.map(({ name, time }) => [name, time >= at])).toEqual([["room", true]]);
    expect(await room.at()).toBe(null);
  });

  it("a group's alarm is set 10 s later at B and C, survives reads and evictions, and is cleared by a deletion", async () => {
    const { stage, room } = staged();
    const at = Date.now() + HOUR;
    await room.set(at);
    await stage.evict();
    stage.calls.length = 0;
    expect(await alarmsOf(stage)).toEqual([at, at + 10_000, at + 10_000]);
    await stage.silence();
    expect(stage.calls).toEqual([]);
    await room.at();
    await stage.silence();
    expect(await alarmsOf(stage)).toEqual([at, at + 10_000, at + 10_000]);
    await stage.groups.delete("room");
    await hasNoAlarm(stage);
  });

  it("an alarm handler that throws or leaves the time unchanged runs again, with a backoff shared by all members", async () => {
    const { stage, runs, room } = staged(async (group, run) => {
      if (run === 1) throw new Error("the mail server is down");
      // Pause long enough for the group to quiesce.
      if (run === 2) await pause(1000);
      else await group.set(null);
    });
    await room.set(Date.now());
    await until("it has run twice", () => runs.length >= 2);
    await until(
      "B knows of the second pause",
      async () => (await stage.alarmOf("B"))! >= runs[1]!.time + 13_000,
    );
    await hasNoAlarm(stage);
    expect(runs).toHaveLength(3);
    expect(runs[1]!.time - runs[0]!.time).toBeGreaterThanOrEqual(1000);
    expect(runs[2]!.time - runs[1]!.time).toBeGreaterThanOrEqual(3000);
  });

  it("a group not yet converted to `defineObject` keeps its alarm backoff across an eviction, without a log entry", async () => {
    const converted = defineObject({
      legacy: counter,
      initial: () => ({ count: 0 }),
      commands: {},
      alarmAt: (state) => (state.count > 0 ? 1 : null),
    });
    let create: GroupMachine["create"] = () => counter.create();
    const runs: number[] = [];
    const stage = new Stage({
      machine: { commands: counter.commands, reads: counter.reads, create: () => create() },
      alarm: () => void runs.push(Date.now()),
    });
    const room = stage.groups.getByName("room");
    await room.add(1);
    await stage.evict();
    create = () => converted.create();
    await room.count();
    await until("it has run three times", () => runs.length >= 3);
    await stage.evict();
    await until("it has run again", () => runs.length >= 4);
    await stage.silence();
    const pauseMs = (await stage.alarmOf("A"))! - runs[3]!;
    expect([runs.length, Math.floor(pauseMs / 1000)]).toEqual([4, 8]);
  });

  it("an alarm handler can send many commands without increasing the RPC depth", async () => {
    let sent = 0;
    const { stage, room } = staged(async (group) => {
      for (let n = 1; n <= 40; n++) {
        expect([await group.add(), await group.count()]).toEqual([n, n]);
        sent = n;
      }
      await group.set(null);
    });
    await room.set(1);
    // Wait in four stages, because 80 sequential requests can exceed a single wait's timeout on a busy machine.
    for (const n of [10, 20, 30, 40]) await until(`the handler sends command ${n}`, () => sent >= n);
    await hasNoAlarm(stage);
    expect(await room.count()).toBe(40);
    expect(stage.calls.filter(({ from, method }) => method === "raftAsk" && from !== "Worker")).toEqual([]);
    expect(refusedCalls).toEqual([]);
  });

  it("two groups whose alarm handlers call each other each run once, within the RPC depth limit", async () => {
    const started: string[] = [];
    let ended = 0;
    const stage: Stage<typeof timer> = new Stage({
      machine: timer,
      async alarm(group, name) {
        started.push(name);
        await until("both alarms run", () => started.length >= 2);
        for (let n = 0; n < 30; n++) await stage.groups.getByName(name === "room" ? "hall" : "room").add();
        await group.set(null);
        ended++;
      },
    });
    for (const name of ["room", "hall"]) await stage.groups.getByName(name).set(1);
    await until("both alarms have ended", () => ended === 2);
    expect([refusedCalls, started.length, await stage.groups.getByName("room").count()]).toEqual([[], 2, 30]);
  });

  it("an alarm handler's commands are forwarded if its member loses leadership mid-run", async () => {
    let isDeposed = false;
    let count = 0;
    const { stage, runs, room } = staged(async (group, run) => {
      if (run > 1) return await group.set(null);
      await until("A is deposed", () => isDeposed);
      count = await group.add();
    });
    await room.set(Date.now());
    await until("it runs", () => runs.length > 0);
    await stage.chaos("cut", "A");
    await room.set(null);
    await stage.chaos("reconnect", "A");
    isDeposed = true;
    await until("its command is answered", () => count === 1);
    expect(await room.count()).toBe(1);
  });

  it("a group's alarm fires while A is down, and A clears its own alarm when it returns", async () => {
    const { stage, runs, room } = staged();
    await room.add();
    await room.set(Date.now() + 2500);
    await stage.chaos("stop", "A");
    await until("it has rung", () => runs.length > 0);
    await until("the command is done", async () => (await room.at()) === null);
    await stage.chaos("start", "A");
    await hasNoAlarm(stage);
    expect(runs).toHaveLength(1);
  });

  it("an alarm fires even if A failed after acknowledging it and B was evicted before applying it", async () => {
    const { stage, runs, room } = staged();
    await room.add();
    await stage.chaos("stop", "C");
    await stage.silence();
    const before = (await stage.status("B")).raft.lastIndex;
    // Drop all RPCs to B after the RPC that delivers the entry.
    let hasEntry = false;
    stage.intercept = async ({ from, to }, send) => {
      if (from !== "A") return await send();
      if (hasEntry) throw new Error("Network connection lost.");
      const reply = await send();
      if (to === "B") hasEntry = (await stage.status("B")).raft.lastIndex > before;
      return reply;
    };
    const at = Date.now() + 1500;
    await room.set(at);
    const { raft } = await stage.status("B");
    expect(raft.appliedIndex).toBeLessThan(raft.lastIndex);
    expect(await stage.alarmOf("B")).toBe(at + 10_000);
    stage.broken.add("A");
    await stage.kill("A");
    await stage.kill("B");
    // C has never seen the entry, and is evicted before it can call an election.
    stage.intercept = ({ from }, send) =>
      from === "C" && Date.now() < at + 10_000 ? Promise.reject(new Error("lost")) : send();
    await stage.chaos("start", "C");
    await stage.kill("C");
    await until("it has rung", () => runs.length > 0);
  });

  it.each(["stopped", "misconfigured"])(
    "a group's alarm is not lost while all members are %s",
    async (fault) => {
      const { stage, runs, room } = staged();
      await room.set(Date.now() + HOUR);
      const at = Date.now() + 4000;
      await room.set(at);
      if (fault === "stopped") await stage.chaos("stop", ...ids);
      else stage.deployed = { RAFT_HEARTBEAT: "soon" };
      for (const id of ids) await stage.kill(id);
      await until("A has rung in vain", async () => (await stage.alarmOf("A"))! > at);
      expect(runs).toEqual([]);
      // Disable RAFT_CHAOS, so that the members ignore their persisted stopped state.
      stage.deployed = { RAFT_CHAOS: "0" };
      for (const id of ids) await stage.kill(id);
      await until("it has rung", () => runs.length > 0);
    },
  );

  it("a member keeps its alarm if it is opened by its Durable Object id, without its name", async () => {
    const { stage, room } = staged();
    const at = Date.now() + HOUR;
    await room.set(at);
    await stage.evict();
    stage.nameless.add("A");
    await expect(stage.fire("A")).rejects.toThrow("the alarm needs the object's name");
    expect(await stage.alarmOf("A")).toBe(at);
  });

  it("an alarm time outside Cloudflare's range is clamped", async () => {
    const { stage, runs, room } = staged();
    await room.set(Number.MAX_SAFE_INTEGER);
    await stage.silence();
    expect(await alarmsOf(stage)).toEqual(ids.map(() => Date.UTC(2189, 0, 1)));
    await room.set(-5);
    await hasNoAlarm(stage);
    expect(runs).toHaveLength(1);
  });
});

describe("an alarm in a user's test", () => {
  afterEach(() => vi.useRealTimers());

  it("`runDurableObjectAlarm` runs and awaits a group's alarm once it is due", async () => {
    const { stage, runs, room } = staged(async (group) => {
      await pause(300);
      await group.set(null);
    });
    const at = Date.now() + HOUR;
    await room.set(at);
    expect([await stage.runAlarmOf("A"), runs.length]).toEqual([true, 0]);
    vi.useFakeTimers({ toFake: ["Date"], now: at });
    expect(await stage.runAlarmOf("A")).toBe(true);
    expect([runs.length, await room.at()]).toEqual([1, null]);
  });

  it("`runAlarm` runs a pending alarm even if it is not due", async () => {
    const { stage, runs, room } = staged((group, run) =>
      run === 1 ? Promise.reject(new Error("a bug")) : group.set(null),
    );
    expect([await stage.groups.runAlarm("room"), await stage.bootstrapped()]).toEqual([false, []]);
    await room.set(Date.now() + HOUR);
    await expect(stage.groups.runAlarm("room")).rejects.toThrow("a bug");
    expect([await stage.groups.runAlarm("room"), await stage.groups.runAlarm("room")]).toEqual([true, false]);
    expect(runs).toHaveLength(2);
  });

  it("invalid alarm options throw, and so does runAlarm without the alarm option", async () => {
    expect(() => new Stage({ alarm: () => undefined })).toThrow("alarm requires a machine");
    expect(() => new Stage({ machine: timer, alarm: 5 as never })).toThrow("alarm must be a function");
    await expect(new Stage({ machine: counter }).groups.runAlarm("room")).rejects.toThrow(
      "requires the alarm option",
    );
  });
});
