import { describe, expect, it } from "vitest";
import type { Reply } from "../support/cluster.ts";
import { ask, leaderOf } from "../support/cluster.ts";
import { Stage } from "../support/stage.ts";

const LIST = "/g/room/v1/kv/p/?recurse&changes";

/** The rest of the query that asks for the changes after `reply`. */
function changesAfter({ headers }: Reply): string {
  return `=${headers.get("raft-cluster")}&index=${headers.get("x-consul-index")}`;
}

describe("a prefix's changes", () => {
  it("come through the Worker from a cluster of Durable Objects", async () => {
    await leaderOf();
    await ask("/v1/kv/changes/a", { method: "PUT", body: "1" });
    const first = await ask("/v1/kv/changes/?recurse&changes");
    expect(first.json()).toMatchObject([{ Key: "changes/a" }]);
    const next = ask(`/v1/kv/changes/?recurse&changes${changesAfter(first)}&wait=20s`);
    await ask("/v1/kv/changes/b", { method: "PUT", body: "2" });
    expect((await next).json()).toMatchObject({ Rows: [{ Key: "changes/b" }], Deleted: [] });
  });

  it("are a 404 without an id in a blank group, which stays blank", async () => {
    const stage = new Stage();
    const { status, headers } = await stage.ask(LIST);
    expect([status, headers.get("raft-cluster"), headers.get("x-consul-index")]).toEqual([404, null, "1"]);
    expect(await stage.bootstrapped()).toEqual([]);
  });

  it("come from a group: after a wait, after an eviction, and for an expiry", {
    timeout: 60_000,
  }, async () => {
    const stage = new Stage();
    await stage.put("p/a", "1");
    const first = await stage.ask(LIST);
    expect(first.headers.get("raft-cluster")).toBe((await stage.status("A")).raft.clusterId);
    await stage.put("other", "1");
    const idle = await stage.ask(`${LIST}${changesAfter(first)}&wait=100ms`);
    expect(idle.json()).toEqual({ Rows: [], Deleted: [] });
    await stage.ask("/g/room/v1/kv/p/a", { method: "DELETE" });
    await stage.put("p/b", "2");
    await stage.evict();
    const missed = await stage.ask(`${LIST}${changesAfter(idle)}`);
    expect(missed.json()).toMatchObject({ Rows: [{ Key: "p/b" }], Deleted: ["p/a"] });
    await stage.put("p/b?expire-in=1s", "3");
    const expired = await stage.ask(`${LIST}${changesAfter(await stage.ask(LIST))}&wait=20s`);
    expect(expired.json()).toEqual({ Rows: [], Deleted: ["p/b"] });
  });

  it("are the list again after the group was deleted", { timeout: 60_000 }, async () => {
    const stage = new Stage();
    await stage.put("p/a", "1");
    const first = await stage.ask(LIST);
    await stage.groups.delete("room");
    await stage.put("p/b", "2");
    expect((await stage.ask(`${LIST}${changesAfter(first)}`)).json()).toMatchObject([{ Key: "p/b" }]);
  });
});
