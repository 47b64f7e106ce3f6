import { reset } from "cloudflare:test";
import { DurableObject, env } from "cloudflare:workers";
import { afterEach, describe, expect, it, vi } from "vitest";
import { RaftLiteError } from "../../../shared/errors.ts";
import { defineStateMachine } from "../../../shared/programs/define-state-machine.ts";
import type { Settings } from "../../../worker/config/settings.ts";
import { createRaftGroups } from "../../../worker/groups/create-raft-groups.ts";
import { until } from "../../support/until.ts";
import { ids } from "../support/cluster.ts";
import { counter, pause, problemOf, Stage } from "../support/stage.ts";

afterEach(async () => {
  vi.restoreAllMocks();
  await reset();
});

describe("createRaftGroups", () => {
  const initial = () => 0;
  const named = (name: string) => ({ [name]: initial });

  it.each<object>([
    { machine: defineStateMachine({ initial, commands: named("then") }) },
    {
      machine: defineStateMachine({ initial, commands: {}, reads: named("then") }),
    },
    { machine: defineStateMachine({ initial, commands: { both: initial }, reads: { both: initial } }) },
    { machine: counter.create() },
    { env: undefined },
    { binding: "" },
    { path: "g/" },
    { place: "weur" },
    { authorize: true },
    { token: "secret" },
  ])("`createRaftGroups` throws for an invalid option (%#)", (options) => {
    expect(() => createRaftGroups(DurableObject, { env: {}, ...options })).toThrow(
      expect.objectContaining({ code: "wrong-usage" }),
    );
  });

  it("`createRaftGroups` reads env lazily, and reports a missing binding at first use", async () => {
    const ownKeys = vi.fn(() => []);
    const get = vi.fn();
    const groups = createRaftGroups(DurableObject, {
      env: new Proxy({}, { ownKeys, get }),
      machine: counter,
    });
    const room = groups.getByName("room");
    expect([ownKeys.mock.calls, get.mock.calls]).toEqual([[], []]);
    await expect(room.count()).rejects.toThrow(/^RAFT_GROUPS is not a Durable Object binding/);
    expect((await groups.fetch(new Request("http://edge.example/g/room/status"))).status).toBe(500);
  });

  it("a jurisdiction under local workerd fails with an error that names that cause", async () => {
    const place = () => ({ locations: ["weur", "eeur", "weur"], jurisdiction: "eu" }) as const;
    const groups = createRaftGroups(DurableObject, { env, binding: "STAGED", machine: counter, place });
    await expect(groups.getByName("room").count()).rejects.toThrow(
      /Local workerd .* does not support jurisdictions/,
    );
  });

  it("the result of `createRaftGroups` has no `getByName` unless the `machine` option is set", () => {
    expect(createRaftGroups(DurableObject, { env: {} })).not.toHaveProperty("getByName");
  });
});

describe("a handle", () => {
  it("a return value that looks like an error is not thrown, through `getByName` or over HTTP, even on a retry", async () => {
    const parcel = { refused: "by the recipient", message: "wrong size", status: 404 };
    const machine = defineStateMachine({ initial: () => ({}), commands: { track: () => parcel } });
    const stage = new Stage({ machine });
    const track = async () => {
      expect(await stage.groups.getByName("room").track()).toEqual(parcel);
      const reply = await stage.ask("/g/room/command", { method: "POST", body: '{"cmd":"track"}' });
      expect([reply.status, reply.json()]).toMatchObject([200, { result: parcel }]);
    };
    await track();
    stage.intercept = async ({ from }, send) => {
      if (from !== "Worker" || stage.calls.findLast((call) => call.from === from)?.to !== "A") return send();
      await send();
      throw new Error("Network connection lost");
    };
    await track();
  });

  it("the stub from `getByName` has only the commands and reads as methods, and creating it contacts no member", async () => {
    const stage = new Stage({ machine: counter });
    const room = await Promise.resolve(stage.groups.getByName("room"));
    expect(Reflect.ownKeys(room)).toEqual([...Object.keys(counter.commands), ...Object.keys(counter.reads)]);
    expect("toString" in room).toBe(false);
    expect(() => stage.groups.getByName("..")).toThrow(expect.objectContaining({ code: "bad-group-name" }));
    expect(stage.calls).toEqual([]);
  });

  it("a read through `getByName` returns the initial state for a deleted group, and for a new group without storing it", async () => {
    const stage = new Stage({ machine: counter });
    const room = stage.groups.getByName("room");
    expect(await room.count()).toBe(0);
    expect(problemOf(await stage.ask("/g/room/status"))).toBe("404 no-group");
    for (const id of ids) expect(await stage.stored(id)).toEqual([]);
    expect([await room.add(2), await room.count(), await stage.groups.getByName("other").count()]).toEqual([
      2, 2, 0,
    ]);
    await stage.groups.delete("room");
    expect([await room.count(), await room.add(1)]).toEqual([0, 1]);
    await stage.evict();
    expect(await room.count()).toBe(1);
  });

  it("a call through `getByName` rejects with the application's error as a RaftLiteError, and is not retried", async () => {
    const stage = new Stage({ machine: counter });
    const room = stage.groups.getByName("room");
    const failures: [() => Promise<unknown>, object][] = [
      [() => room.secret(), { code: "private", status: 403 }],
      [() => room.refuse(409), { code: "taken", status: 409, message: "1A is taken" }],
      [() => room.refuse(503), { code: "taken", status: 503 }],
      [() => room.fail(), { code: "command-failed", status: 500 }],
      [() => room.secret(), { code: "private", status: 403 }],
      [() => room.add("x".repeat(3 << 20) as never), { code: "command-too-large", status: 413 }],
    ];
    for (const [call, expected] of failures) {
      const startedAt = Date.now();
      const error = await call().catch((thrown) => thrown);
      expect(error).toBeInstanceOf(RaftLiteError);
      expect(error).toMatchObject(expected);
      // Allow one extra attempt per 2 s, because the handle tries another member if one is slow, as on a busy machine.
      const silences = Math.floor((Date.now() - startedAt) / 2000);
      expect(stage.takeAsked()).toMatch(new RegExp(`^[ABC]{1,${1 + silences}}$`));
    }
    await expect(room.add(Symbol() as never)).rejects.toMatchObject({ code: "bad-argument" });
  });

  it.each([[[]], [["C"]]] as const)(
    "a new group accepts a command that needs program version 2 while the members %j are stopped",
    async (away) => {
      const stage = new Stage({ machine: counter });
      await stage.chaos("stop", ...away);
      expect(await stage.groups.getByName("room").double()).toBe(0);
    },
  );

  it("a group is empty after each `reset()`, even if its members were busy", async () => {
    const room = new Stage({ machine: counter }).groups.getByName("room");
    for (let round = 0; round < 8; round++) {
      expect([round, await room.count(), await room.add(1)]).toEqual([round, 0, 1]);
      await reset();
    }
  });
});

describe("a group", () => {
  it("an idle group soon stops its heartbeats, unless RAFT_QUIESCE_AFTER is off", async () => {
    const [sleepy, awake] = [new Stage(), new Stage({ settings: { RAFT_QUIESCE_AFTER: "off" } })];
    await Promise.all([sleepy.put("key", "1"), awake.put("key", "1")]);
    const start = Date.now();
    await sleepy.silence();
    expect(Date.now() - start).toBeLessThan(9000);
    for (const stage of [sleepy, awake]) stage.calls.length = 0;
    await until("heartbeats go on", () => awake.calls.length >= 4);
    expect(sleepy.calls).toEqual([]);
    for (const id of ids) expect(await sleepy.stored(id)).not.toContain("alarm");
  });

  async function linesOf(settings: Settings): Promise<{ founding: string[]; later: string[] }> {
    const lines: string[] = [];
    for (const level of ["log", "warn", "error"] as const)
      vi.spyOn(console, level).mockImplementation((line) => void lines.push(line));
    const stage = new Stage({ settings });
    await stage.put("private", "1");
    await stage.evict();
    const founding = lines.splice(0);
    await stage.put("private", "2");
    await stage.get("private");
    await pause(400);
    return { founding, later: lines };
  }

  it("a group logs its elections with its name, but no commands, even with RAFT_CHAOS", async () => {
    const { founding, later } = await linesOf({});
    expect(founding.join("\n")).toMatch(/A\/room.*leader/i);
    expect(founding.filter((line) => !/[ABC]\/room\].*(candidate|vote|leader|follows)/i.test(line))).toEqual(
      [],
    );
    expect(later).toEqual([]);
  });

  it("a group logs its commands with RAFT_LOG=verbose", async () => {
    expect((await linesOf({ RAFT_LOG: "verbose" })).later.join("\n")).toMatch(/A\/room.*private/);
  });

  it("a member's failure is logged with the group's name", async () => {
    const logged = vi.spyOn(console, "error");
    const stage = new Stage();
    await stage.put("key", "1");
    await stage.silence();
    await stage.inside("C", ({ storage }) => void storage.sql.exec("UPDATE entries SET checksum = 0"));
    await stage.kill("C");
    await stage.put("key", "2");
    await until("C has logged", () => logged.mock.calls.some(([line]) => line.startsWith("[Node C/room]")));
  });
});
