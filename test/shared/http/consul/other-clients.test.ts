import { describe, expect, test, vi } from "vitest";
import { Caller } from "./support.ts";

/** What Consul's clients send that the usual ones do not. */

test.for(["\n", "\r\n"])(
  "base64 may have the line break %j in a transaction and in a batch",
  async (lineBreak) => {
    const api = await Caller.open("A");
    const value = "v".repeat(100);
    const wrapped = btoa(value).replace(/.{1,60}/g, (line) => line + lineBreak);
    expect((await api.txn({ Verb: "set", Key: "a", Value: wrapped })).status).toBe(200);
    expect((await api.call("POST", "kv", { ops: [{ put: "b", base64: wrapped }] })).status).toBe(200);
    for (const key of "ab") expect((await api.get(`kv/${key}?raw`)).text).toBe(value);
    expect((await api.txn({ Verb: "set", Key: "a", Value: "dg ==" })).status).toBe(400);
  },
);

test("a member can be registered as tooz does it, and the rest of the catalog is refused", async () => {
  const api = await Caller.open();
  const { Member } = (await api.get("agent/self")).body as { Member: { Name: string; Addr: string } };
  expect(Member).toEqual({ Name: api.machine.id, Addr: new URL(api.machine.address).hostname });
  const bare = { Node: api.world.leader.id, Address: Member.Addr };
  const { lastIndex } = api.machine.status.raft;
  for (const body of [bare, { node: Member.Name, Service: null, Checks: [] }])
    expect((await api.put("catalog/register", body)).body).toBe(true);
  expect(api.machine.status.raft.lastIndex).toBe(lastIndex);
  const refused = { status: 404, body: { code: "unknown-route" } };
  for (const body of [
    { Node: "other" },
    { Node: [bare.Node] },
    { ...bare, Service: {} },
    { ...bare, checks: [{}] },
    {},
    "{",
  ])
    expect(await api.put("catalog/register", body)).toMatchObject(refused);
  expect(await api.get("catalog/register")).toMatchObject(refused);
  api.options = { token: "swordfish" };
  expect((await api.put("catalog/register", bare)).status).toBe(401);
});

describe("a stale blocking read with an index that its node has not reached", () => {
  /** Returns a follower that lacks a write, and the index of that write. */
  async function behind(link: "slow" | "cut") {
    const api = await Caller.open();
    const atLeader = new Caller(api.world, api.world.leader);
    await api.put("kv/x", "old");
    if (link === "cut") api.world.isolate(api.machine);
    else api.world.fate = (_rpc, to) => (to === api.machine ? { afterMs: 100 } : "arrives");
    await atLeader.put("kv/x", "new");
    return { api, index: (await atLeader.get("kv/x")).index };
  }

  test.for(["x?raw", "?recurse", "?recurse&changes"])(
    "%s gets no older value than it has seen",
    async (path) => {
      const { api, index } = await behind("slow");
      expect((await api.get("kv/x?raw&stale")).text).toBe("old");
      const answer = await api.get(`kv/${path}&stale&index=${index}&wait=2s`);
      expect(answer.index).toBeGreaterThanOrEqual(index);
    },
  );

  test("watchers that catch up together leave room for linearizable reads", async () => {
    const { api, index } = await behind("slow");
    const reads = vi.spyOn(api.machine.node, "read");
    const watchers = Array.from({ length: 50 }, () =>
      api.send("GET", `kv/x?raw&stale&index=${index}&wait=500ms`),
    );
    for (const watcher of watchers) expect((await api.world.answer(watcher)).text).toBe("new");
    expect(reads).toHaveBeenCalledOnce();
  });

  test.for([
    ["5s", 0, 1000],
    ["200ms", 0, 200],
    ["5s", 3000, 0],
  ] as const)(
    "with wait=%s, %i ms into a partition, returns the old value within %i ms",
    async ([wait, afterMs, ms]) => {
      const { api, index } = await behind("cut");
      await api.world.run(afterMs);
      const start = api.world.now;
      expect((await api.get(`kv/x?raw&stale&index=${index}&wait=${wait}`)).text).toBe("old");
      expect(api.world.now - start).toBeLessThanOrEqual(ms + 1);
    },
  );
});
