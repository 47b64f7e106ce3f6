import { describe, expect, it } from "vitest";
import { until } from "../../support/until.ts";
import { ids } from "../support/cluster.ts";
import { Stage } from "../support/stage.ts";

function alarmsOf(stage: Stage): Promise<(number | null)[]> {
  return Promise.all(ids.map((id) => stage.alarmOf(id)));
}

/** Puts the key `code`, and returns its moment. */
async function putExpiring(stage: Stage, duration: string): Promise<number> {
  await stage.put(`code?expire-in=${duration}`, "4711");
  return (await stage.ask("/g/room/v1/kv/code")).json<{ ExpiresAt: number }[]>()[0]!.ExpiresAt;
}

describe.concurrent("a key that expires in a group", () => {
  it("sets the members' alarms, which survive evictions and reads without a call between members, until the group is deleted", async () => {
    const stage = new Stage();
    const at = Math.ceil((await putExpiring(stage, "1h")) / 200) * 200;
    const expected = [at, at + 10_000, at + 10_000];
    await stage.evict();
    stage.calls.length = 0;
    for (const id of ids) await stage.status(id);
    await stage.silence();
    expect(stage.calls.filter(({ from }) => from !== "Worker")).toEqual([]);
    expect(await alarmsOf(stage)).toEqual(expected);
    expect(await stage.get("code")).toBe("4711");
    await stage.silence();
    expect(await alarmsOf(stage)).toEqual(expected);
    await stage.groups.delete("room");
    await until("no member has an alarm", async () => (await alarmsOf(stage)).every((at) => at === null));
  });

  it.for([
    ["the leader's alarm", []],
    ["a follower's alarm if the leader is gone", ["A"]],
  ] as const)("is deleted by %s, after all members were evicted", { timeout: 60_000 }, async ([, gone]) => {
    const stage = new Stage();
    const at = await putExpiring(stage, "6s");
    await stage.evict();
    for (const id of gone) stage.broken.add(id);
    let firstCallAt = 0;
    stage.intercept = (_, send) => {
      firstCallAt ||= Date.now();
      return send();
    };
    await until("a member calls another", () => firstCallAt > 0);
    expect(firstCallAt).toBeGreaterThanOrEqual(at + 10_000 * gone.length);
    // A stale read wakes no member, so only an alarm can have deleted the key.
    await until("the key is gone", async () => (await stage.get("code?stale", "/g/room/C")) === null);
  });

  it("is not forgotten if its moment passes while all members are misconfigured", async () => {
    const stage = new Stage();
    const at = await putExpiring(stage, "4s");
    await stage.silence();
    stage.deployed = { RAFT_HEARTBEAT: "soon" };
    for (const id of ids) await stage.kill(id);
    await until("A has rung in vain", async () => (await stage.alarmOf("A"))! > at + 200);
    stage.deployed = {};
    for (const id of ids) await stage.kill(id);
    await until("the key is gone", async () => (await stage.get("code?stale", "/g/room/C")) === null);
  });
});
