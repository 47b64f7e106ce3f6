import { describe, expect, it } from "vitest";
import { until } from "../../support/until.ts";
import { ids } from "../support/cluster.ts";
import { counter, problemOf, Stage } from "../support/stage.ts";

describe.concurrent("a member that was opened by its id", () => {
  async function writtenAndNameless(): Promise<Stage> {
    const stage = new Stage();
    await stage.put("key", "1");
    await stage.evict();
    for (const id of ids) stage.nameless.add(id);
    return stage;
  }

  it("a member opened by its Durable Object id learns its name from a request or from a peer", async () => {
    const stage = await writtenAndNameless();
    await stage.put("key", "2", "/g/room/A");
    expect(await stage.get("key", "/g/room/C")).toBe("2");
  });

  it("members opened by Durable Object id, without a name, serve a read without storing anything, and then a write", async () => {
    const stage = new Stage({ machine: counter });
    for (const id of ids) stage.nameless.add(id);
    const room = stage.groups.getByName("room");
    expect(await room.count()).toBe(0);
    for (const id of ids) expect(await stage.stored(id)).toEqual([]);
    expect(await room.add(1)).toBe(1);
  });

  it("a member opened by its Durable Object id rejects the name of another Durable Object", async () => {
    const stage = await writtenAndNameless();
    stage.intercept = ({ method, args }, send) => {
      if (method === "fetch") (args[0] as Request).headers.set("raft-lite-name", "A%2Fother");
      return send();
    };
    expect(problemOf(await stage.ask("/g/room/A/status"))).toBe("503 unknown-node");
    stage.intercept = (_, send) => send();
    expect(await stage.get("key", "/g/room/A")).toBe("1");
  });

  it("the alarm of a member opened by Durable Object id throws until the member has learned its name, and then runs", async () => {
    const stage = await writtenAndNameless();
    await expect(stage.fire("A")).rejects.toThrow("the alarm needs the object's name");
    await stage.put("key", "2", "/g/room/A");
    await stage.evict();
    stage.calls.length = 0;
    await stage.fire("A");
    await until("A calls a peer", () => stage.calls.some(({ from }) => from === "A"));
  });
});
