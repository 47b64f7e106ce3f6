import { ClientError, createClient, UnknownOutcomeError } from "raft-lite/client";
import { Raft } from "raft-lite/core";
import { startNode } from "raft-lite/node-host";

// Passes the options that the manual's tables list.

const token = "0123456789abcdef".repeat(4);
await using node = await startNode({
  id: "A",
  dataDir: "options",
  host: "127.0.0.1",
  port: 0,
  peers: [],
  secret: () => "fedcba9876543210".repeat(4),
  token,
  timings: { heartbeatMs: 50, electionTimeoutMinMs: 300, electionTimeoutMaxMs: 600 },
  fetch: () => undefined,
  log(_line) {},
  onEvent(_event) {},
  onRequestError: console.error,
  onFatal: console.error,
  autoJoin: false,
  learner: false,
  quota: 2 ** 30,
  quiesceAfterMs: 60_000,
  electionPriority: "normal",
  allowOrigins: ["https://app.example"],
  hostNames: ["raft.example"],
  trace: false,
});

const client = createClient({ nodes: [node.url], token, fetch, timeoutMs: 30_000, retryUnknown: true });
const { signal } = new AbortController();
const call = { signal, timeoutMs: 30_000 };
const read = { ...call, stale: true };
const write = { ...call, retryUnknown: true };
const onRetry = (error: Error) => console.error(error);

const { modifyIndex } = await client.put("k/1", "1", { ...write, cas: 0, flags: 7, expireInMs: 60_000 });
console.log((await client.get("k/1", read))?.flags);
console.log((await client.list("k/", read)).length, (await client.keys("k/", read)).length);
for await (const entry of client.scan("k/", { ...read, limit: 1, after: "k/2", reverse: true })) console.log(entry.json());

const watching = { signal, waitMs: 1000, onRetry, onReconnect() {} };
for await (const { entry } of client.watch("k/1", { ...watching, from: 0 })) {
  console.log(entry?.text());
  break;
}
for await (const { changed } of client.changes("k/", { signal, waitMs: 1000, onRetry })) {
  console.log(changed.length);
  break;
}

console.log((await client.delete("k/1", { ...write, cas: modifyIndex })).ok);
const put = { put: "k/2", value: "2", cas: 0, flags: 1, expireInMs: 60_000 };
console.log((await client.batch([put, { delete: "j/", recurse: true }], { ...write, atomic: true })).ok);
console.log((await client.txn([{ verb: "get", key: "k/2" }], write)).ok);
console.log((await client.update("k/2", () => ({ value: "3", expireInMs: 60_000 }), call))?.text());
await client.deleteAll("k/", write);
console.log((await client.command("SET x=5", write)).result);

const locking = { ...call, ttlMs: 10_000, lockDelayMs: 0, holder: "me", onRetry };
await (await client.lock("job", locking)).release();
await (await client.tryLock("job", locking))!.release();
console.log(await client.elect("job", ({ name }) => name, locking));
await (await client.register("me", "up", { ...call, ttlMs: 10_000, onRetry })).release();

const one = { ...call, node: node.url };
console.log((await client.status(one)).node, (await client.health(one)).healthy);
console.log((await client.leader(call)) !== null, (await client.members(call)).length);
const error = await client.put("", "").catch((error: unknown) => error);
console.log(error instanceof ClientError && error.outcome, error instanceof UnknownOutcomeError, Raft.name);
