import { describe, expect, it } from "vitest";
import { defineObject } from "../../../shared/programs/objects/define-object.ts";
import { until } from "../../support/until.ts";
import type { SeenRpc } from "../support/stage.ts";
import { counter, Stage } from "../support/stage.ts";

const timer = defineObject({
  remote: true,
  initial: () => ({ at: null as number | null, count: 0 }),
  commands: {
    set: (state, at: number | null) => void Object.assign(state, { at }),
    add: (state) => ++state.count,
  },
  reads: { count: (state) => state.count },
  alarmAt: (state) => state.at,
});

const asks = (what: string) => (rpc: SeenRpc) => rpc.method === "raftAsk" && what in (rpc.args[0] as object);
const isImport = asks("importState");

/** The group's count is 2, and that of the export `text` is 1. */
async function staged() {
  const rung: string[] = [];
  const stage = new Stage({ machine: timer, alarm: (group, name) => rung.push(name) && group.set(null) });
  const { groups } = stage;
  const room = groups.getByName("room");
  await room.add();
  const text = await groups.export("room");
  await room.add();
  return { stage, groups, room, text, rung };
}

describe.concurrent("export and import", () => {
  it("an unwritten or deleted group has no export, and the attempt stores nothing", async () => {
    const stage = new Stage({ machine: timer });
    await expect(stage.groups.export("room")).rejects.toMatchObject({ status: 404 });
    expect(await stage.bootstrapped()).toEqual([]);
    await stage.groups.getByName("room").add();
    const text = await stage.groups.export("room");
    await stage.groups.delete("room");
    await expect(stage.groups.import("room", "{}")).rejects.toMatchObject({ code: "bad-argument" });
    await expect(stage.groups.export("room")).rejects.toMatchObject({ status: 404 });
    await stage.groups.import("room", text);
    const [before, after] = [text, await stage.groups.export("room")].map((one) => JSON.parse(one));
    expect(after).toEqual({ ...before, index: expect.toSatisfy((index) => index > before.index) });
  });

  it("a blank member that is cut off does not start an imported group at index 1", async () => {
    const { text } = await staged();
    const stage = new Stage({ machine: timer });
    await stage.chaos("cut", "A");
    await stage.groups.import("room", text);
    expect(await stage.bootstrapped()).toEqual(["B", "C"]);
  });

  it("other machines and arguments are rejected with advice", async () => {
    for (const [{ groups }, advice] of [
      [new Stage(), /kv export/],
      [new Stage({ machine: counter }), /raft-lite backup/],
    ] as const) {
      await expect(groups.export("room")).rejects.toThrow(advice);
      await expect(groups.import("room", "")).rejects.toThrow(advice);
    }
    const { groups } = new Stage({ machine: timer });
    await expect(groups.import("room", {} as never)).rejects.toMatchObject({ code: "bad-argument" });
    await expect(groups.import("room", " ".repeat(33e6))).rejects.toMatchObject({ status: 413 });
    await expect(groups.export("")).rejects.toMatchObject({ code: "bad-group-name" });
  });

  it("watchers and the alarm follow the imported state", async () => {
    const { stage, groups, room, text, rung } = await staged();
    await room.set(Date.now() + 3_600_000);
    const socket = (await groups.watch("room", "count")).webSocket!;
    const messages: string[] = [];
    socket.addEventListener("message", ({ data }) => void messages.push(data));
    socket.accept();
    await groups.import("room", text);
    await until("the watcher has the import", () => messages.at(-1) === '{"value":1}');
    await until("the alarm is cleared", async () => (await stage.alarmOf("A")) === null);
    const source = new Stage({ machine: timer }).groups;
    await source.getByName("room").set(5);
    await groups.import("copy", await source.export("room"));
    await until("the copy's alarm has run", () => rung.includes("copy"));
  });

  it("a slow import is sent once, and its delayed duplicate undoes nothing", async () => {
    const { stage, groups, room, text } = await staged();
    const copies: (() => Promise<unknown>)[] = [];
    stage.intercept = async (rpc, send) => {
      if (isImport(rpc) && copies.push(send))
        await until("all members were asked", () => stage.calls.filter(asks("findLeader")).length >= 3);
      return await send();
    };
    await groups.import("room", text);
    expect([copies.length, await room.add()]).toEqual([1, 2]);
    await stage.evict();
    await copies[0]!();
    expect(await room.count()).toBe(2);
  });

  it("an import whose response is lost takes effect once", async () => {
    const { stage, groups, room, text } = await staged();
    stage.intercept = async (rpc, send) => {
      const answer = await send();
      if (!isImport(rpc) || stage.calls.filter(isImport).length > 1) return answer;
      await room.add();
      await room.add();
      throw new Error("Network connection lost.");
    };
    await groups.import("room", text);
    expect(await room.count()).toBe(3);
  });

  it("an import keeps looking for the leader while members name an outdated one", async () => {
    const { stage, groups, room, text } = await staged();
    let outdated = 4;
    stage.intercept = async (rpc, send) =>
      asks("findLeader")(rpc) && outdated-- > 0 ? { value: "C" } : await send();
    await groups.import("room", text);
    expect(await room.count()).toBe(1);
  });

  it("no route leads to either method", async () => {
    const { stage, room, text } = await staged();
    const headers = { "content-type": "application/json" };
    for (const name of ["import", "(import)", "importState", "export", "exportState"])
      for (const [path, body] of [
        [`v1/object/${name}`, text],
        ["command", JSON.stringify({ command: `${name} ${text}` })],
      ] as const)
        expect((await stage.ask(`/g/room/${path}`, { method: "POST", body, headers })).json()).toMatchObject({
          code: path === "command" ? "unknown-command" : "unknown-method",
        });
    expect(await room.count()).toBe(2);
  });
});
