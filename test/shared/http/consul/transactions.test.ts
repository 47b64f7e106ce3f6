import { expect, test } from "vitest";
import { Caller, UNKNOWN_SESSION } from "./support.ts";

test("a transaction sent to a follower supports every verb, sees its own writes, and returns values only for reads", async () => {
  const api = await Caller.open();
  const Session = await api.session();
  const Index = (await api.txn(...["a", "b", "c", "d/1"].map((Key) => ({ Verb: "set", Key })))).index;
  const Value = btoa("v");
  const steps: [step: object, ...rows: object[]][] = [
    [
      { Verb: "check-index", Key: "a", Index },
      { Key: "a", ModifyIndex: Index },
    ],
    [
      { Verb: "cas", Key: "a", Index, Value },
      { Value: null, CreateIndex: Index, ModifyIndex: Index + 1 },
    ],
    [{ Verb: "get", Key: "a" }, { Value }],
    [
      { verb: "set", key: "d/2", value: Value, flags: 4 },
      { Value: null, Flags: 4 },
    ],
    [{ Verb: "get-tree", Key: "d/" }, { Key: "d/1" }, { Key: "d/2", Value }],
    [
      { Verb: "lock", Key: "l", Session },
      { Session, LockIndex: 1 },
    ],
    [{ Verb: "check-session", Key: "l", Session }, { Session }],
    [{ Verb: "unlock", Key: "l", Session }, { Key: "l" }],
    [{ Verb: "delete", Key: "b" }],
    [{ Verb: "delete-cas", Key: "c", Index }],
    [{ Verb: "delete-tree", Key: "d/" }],
    [{ Verb: "check-not-exists", Key: "d/2" }],
    [
      { Verb: "get-or-empty", Key: "b" },
      { Key: "b", Value: null, ModifyIndex: 0 },
    ],
  ];
  expect(await api.txn(...steps.map(([step]) => step))).toMatchObject({
    status: 200,
    headers: { "raft-lock-token": String(Index + 1) },
    body: { Results: steps.flatMap(([, ...rows]) => rows.map((KV) => ({ KV }))), Errors: null },
  });
  expect((await api.get("kv/?keys")).body).toEqual(["a", "l"]);
  expect(await api.row("l")).not.toHaveProperty("Session");
});

test("a failed transaction names the failing operation, rolls back the others and wakes no reader", async () => {
  const api = await Caller.open();
  const Session = await api.session();
  await api.put("kv/kept");
  await api.put(`kv/a?acquire=${await api.session()}`);
  const before = await api.get("kv/?recurse");
  const waiting = await api.blocked(`kv/?recurse&index=${before.index}`);
  const verbs = ["cas", "delete-cas", "check-index", "check-session", "check-not-exists", "lock", "unlock"];
  for (const failing of [
    ...verbs.map((Verb) => ({ Verb, Key: "a", Index: 1, Session })),
    { Verb: "get", Key: "kept" },
    { Verb: "lock", Key: "free", Session: UNKNOWN_SESSION },
  ]) {
    const answer = await api.txn({ Verb: "delete-tree", Key: "k" }, failing, {
      Verb: "lock",
      Key: "new",
      Session,
    });
    expect(answer, failing.Verb).toMatchObject({
      status: 409,
      headers: { "raft-code": "rolled-back", "raft-outcome": "none" },
      body: { Results: null, Errors: [{ OpIndex: 1, What: expect.any(String) }] },
    });
  }
  expect(await api.get("kv/?recurse")).toEqual(before);
  expect(waiting.isPending).toBe(true);
});

test("a read-only transaction appends no entry, and needs a majority unless it is stale", async () => {
  const api = await Caller.open();
  const { index } = await api.put("kv/a", "v");
  const reads = Array(128).fill({ KV: { Verb: "get", Key: "a" } });
  const found = { Results: Array(128).fill({ KV: { Value: btoa("v") } }) };
  expect((await api.put("txn", reads)).body).toMatchObject(found);
  expect((await api.txn()).body).toEqual({ Results: [], Errors: null });
  expect(api.world.leader.raft.lastIndex).toBe(index);
  api.world.isolate(api.machine);
  expect((await api.put("txn?timeout=1s", reads)).status).toBe(503);
  expect((await api.put("txn?stale", reads)).body).toMatchObject(found);
});
