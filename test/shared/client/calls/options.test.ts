import { expect, expectTypeOf, test } from "vitest";
import * as onNode from "../../../../ec2-node/client/client.ts";
import { createTestStore } from "../../../../ec2-node/testing/test-store.ts";
import type { Operation } from "../../../../shared/client/calls/writes.ts";
import type { PutOptions } from "../../../../shared/client/client.ts";
import { Client, createClient } from "../../../../shared/client/client.ts";
import { connect } from "../../../../shared/client/object/connect.ts";
import { watch } from "../../../../shared/client/object/watch-read.ts";
import { A, problem, scripted } from "../support.ts";

type Call = (client: Client, options: never) => unknown;

const METHODS = {
  get: (client, options) => client.get("a", options),
  list: (client, options) => client.list("a", options),
  scan: (client, options) => client.scan("a", options).next(),
  keys: (client, options) => client.keys("a", options),
  watch: (client, options) => client.watch("a", options).next(),
  changes: (client, options) => client.changes("a", options).next(),
  put: (client, options) => client.put("a", "1", options),
  putJson: (client, options) => client.putJson("a", 1, options),
  increment: (client, options) => client.increment("a", options),
  take: (client, options) => client.take("a", options),
  delete: (client, options) => client.delete("a", options),
  deleteAll: (client, options) => client.deleteAll("a", options),
  batch: (client, options) => client.batch([{ put: "a", value: "1" }], options),
  txn: (client, options) => client.txn([{ verb: "set", key: "a", value: "1" }], options),
  update: (client, options) => client.update("a", () => "1", options),
  lock: (client, options) => client.lock("a", options),
  tryLock: (client, options) => client.tryLock("a", options),
  elect: (client, options) => client.elect("a", () => 1, options),
  register: (client, options) => client.register("a", "1", options),
  execute: (client, options) => client.execute({ name: "add" }, options),
  command: (client, options) => client.command("SET a=1", options),
  status: (client, options) => client.status(options),
  health: (client, options) => client.health(options),
  leader: (client, options) => client.leader(options),
  members: (client, options) => client.members(options),
} satisfies Record<string, Call>;

const PLACES = {
  ...METHODS,
  "watch's prefix": (client, more: object) => client.watch({ prefix: "a", ...more }).next(),
  "a batch's put": (client, more: object) =>
    client.batch([{ delete: "b" }, { put: "a", value: "1", ...more }]),
  "a batch's delete": (client, more: object) => client.batch([{ delete: "a", ...more }]),
  "a txn's set": (client, more: object) => client.txn([{ verb: "set", key: "a", value: "1", ...more }]),
} satisfies Record<string, Call>;

/** Returns the call's error. The node refuses every request, so a call that gets as far as sending fails with 401. */
async function errorOf(call: Call, options: unknown): Promise<unknown> {
  const { client, network } = scripted(problem(401, "unauthorized"));
  const error = await (async () => await call(client, options as never))().catch((reason) => reason);
  expect(network.seen.length > 0).toBe((error as { status: number }).status === 401);
  return error;
}

function refusal(code: string, text: string): object {
  return { name: "ClientError", code, outcome: "none", message: expect.stringContaining(text) };
}

test("the tests cover every method of the client", () => {
  const methods = Object.getOwnPropertyNames(Client.prototype);
  expect(methods.filter((name) => !Object.hasOwn(METHODS, name))).toEqual(["constructor"]);
});

test.each(Object.entries(PLACES))("%s refuses an unknown option unless it is undefined", async (_, call) => {
  for (const value of [1, null, false])
    expect(await errorOf(call, { context: value })).toMatchObject(refusal("bad-guard", '"context"'));
  expect(await errorOf(call, { toString: 1 })).toMatchObject(refusal("bad-guard", '"toString"'));
  expect(await errorOf(call, { cas: undefined })).toMatchObject(
    refusal("bad-cas", "for a missing key, pass 0"),
  );
  expect(await errorOf(call, { context: undefined })).toMatchObject({ status: 401 });
});

test.each(Object.entries(METHODS))("%s takes only an object as its options", async (_, call) => {
  for (const options of [() => 1, 60, "NX", null, [], new Date(), AbortSignal.abort()])
    expect(await errorOf(call, options)).toMatchObject(refusal("bad-guard", "takes an options object"));
  const usual = { timeoutMs: 5_000, signal: new AbortController().signal };
  expect(await errorOf(call, usual)).toMatchObject({ status: 401 });
});

test.each<[keyof typeof PLACES, string, string]>([
  [
    "put",
    "ttl TTL ttlMs ttl_seconds expireIn expiresAt expiresAtMs expirationTtl EX px PXAT lease",
    "use expireInMs",
  ],
  ["put", "nx NX ifNotExists prevExist", "cas: 0"],
  ["put", "index modifyIndex ifMatch version", "modifyIndex as cas"],
  ["put", "timeout", "use timeoutMs, in milliseconds"],
  ["increment", "amount delta step", "use by"],
  ["increment", "ttl EX", "use expireInMs"],
  ["delete", "recurse recursive prefix", "deleteAll(prefix)"],
  ["deleteAll", "dryRun", "keys(prefix)"],
  ["get", "recurse", "list(prefix)"],
  ["list", "limit cursor reverse start after pageSize offset", "scan(prefix, { limit, after, reverse })"],
  ["watch", "index", "use from"],
  ["lock", "ttl TTL expireInMs", "use ttlMs"],
  ["lock", "wait waitMs nowait blocking try", "call tryLock"],
  ["get", "consistency consistent serializable", "stale: true"],
  ["watch's prefix", "key", 'watch("KEY")'],
  ["lock", "LockDelay", "use lockDelayMs"],
  ["register", "ttl expireInMs", "use ttlMs"],
  ["update", "expireInMs", "return { value, expireInMs }"],
  ["batch", "expireInMs", "in a batch's put"],
  ["a batch's put", "ttl", "use expireInMs"],
  ["a txn's set", "expireInMs", "in a batch's put"],
  ["a txn's set", "index cas", "the verbs cas"],
  ["a txn's set", "session", "check-session"],
])("%s answers %s with the advice %j", async (place, names, advice) => {
  for (const name of names.split(" "))
    expect(await errorOf(PLACES[place], { [name]: 1 }), name).toMatchObject(refusal("bad-guard", advice));
});

test.each<[Call, unknown, string]>([
  [METHODS.watch, () => 1, "for await"],
  [METHODS.changes, () => 1, "for await"],
  [METHODS.lock, () => 1, "elect(name, callback, options)"],
  [(client, keys) => client.watch(keys), ["a"], 'watch("KEY") or watch({ prefix })'],
  [(client, key) => client.get(key), ["users", 1], '"users/1"'],
  [(client, prefix) => client.list(prefix), { prefix: "a" }, 'pass it as in "app/"'],
  [(client, prefix) => client.deleteAll(prefix), undefined, "the prefix is of type undefined"],
  [(client, key) => client.delete(key), undefined, "the key is of type undefined"],
  [(client, key) => client.put(key, "1"), undefined, "the key is of type undefined"],
  [(client, value) => client.put("a", value), { b: 1 }, "JSON.stringify(value)"],
  [(client, change) => client.update("a", change), "1", "update(key, (entry) => newValue)"],
  [(client, all) => client.batch(all), { put: "a", value: "1" }, '[{ put: "x", value: "5" }]'],
  [(client, all) => client.batch(all), [{ get: "a" }], "to read, use txn"],
  [(client, all) => client.txn(all), () => 1, '[{ verb: "set", key: "x", value: "5" }]'],
  [(_, nodes) => createClient({ nodes }), A, '["http://127.0.0.1:8000"]'],
])("an argument of the wrong form is answered with the right one (%#)", async (call, given, advice) => {
  expect(await errorOf(call, given)).toMatchObject({ message: expect.stringContaining(advice) });
});

test.each([
  ["lock", "elect(name, callback, options)"],
  ["tryLock", "elect(name, callback, options)"],
  ["elect", "elect(name, callback, options)"],
  ["watch", "for await"],
  ["changes", "for await"],
] as const)("%s refuses a callback after its options", async (method, advice) => {
  const call: Call = (client, options) => Reflect.apply(client[method], client, ["a", options, () => 1]);
  for (const options of [{}, undefined])
    expect(await errorOf(call, options)).toMatchObject({ message: expect.stringContaining(advice) });
});

test("an undefined `put` or `delete` in an operation counts as absent", async () => {
  expect(await errorOf(PLACES["a batch's put"], { delete: undefined })).toMatchObject({ status: 401 });
  expect(await errorOf(PLACES["a batch's delete"], { put: undefined })).toMatchObject({ status: 401 });
});

test("the types reject an undefined `cas`", () => {
  expectTypeOf<{ cas: number | undefined }>().not.toExtend<PutOptions>();
  expectTypeOf<{ delete: string; cas: number | undefined }>().not.toExtend<Operation>();
});

test("`deleteAll` takes an empty prefix only with `all`", async () => {
  const call: Call = (client, options) => client.deleteAll("", options);
  for (const options of [{}, { all: false }, { all: "no" }])
    expect(await errorOf(call, options)).toMatchObject(refusal("bad-key", "{ all: true }"));
  expect(await errorOf(call, { all: true })).toMatchObject({ status: 401 });
});

test.each([createClient, connect, onNode.createClient, onNode.connect])(
  "%o refuses unknown options",
  (create) => {
    expect(() => create({ url: A } as never)).toThrow('has no option "url"; use nodes');
    expect(() => create({ nodes: [A], timeout: 5 } as never)).toThrow("use timeoutMs");
    expect(() => create(undefined as never)).toThrow("takes an options object");
    expect(() => create({ nodes: [A], ca: undefined } as never)).not.toThrow();
  },
);

test("`ca` is refused by the entry point that would ignore it", () => {
  expect(() => createClient({ nodes: [A], ca: "PEM" } as never)).toThrow("raft-lite/client/node");
});

test("the watch of an object refuses unknown options and a callback", () => {
  const start = watch as (...given: unknown[]) => unknown;
  const handle = connect({ nodes: [A] });
  expect(() => start(handle, "holder", "1A", { from: 3 })).toThrow('no option "from"');
  expect(() => start(handle, "holder", "1A", () => 1)).toThrow("takes an options object");
  expect(() => start(handle, "holder", () => 1)).toThrow("takes an options object");
});

test("the test store refuses unknown options", async () => {
  await expect((createTestStore as (options: object) => unknown)({ nodes: 3 })).rejects.toThrow(
    'no option "nodes"',
  );
  await using store = await createTestStore();
  expect(() => store.createClient({ token: "t" } as never)).toThrow("it accepts timeoutMs");
});
