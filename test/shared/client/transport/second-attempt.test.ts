import { expect, test } from "vitest";
import { createCaller } from "../../../../shared/client/caller.ts";
import { sleep } from "../../../../shared/client/deadline.ts";
import { SessionRenewal, stopwatch } from "../../../../shared/client/session/renewal.ts";
import { renewSession } from "../../../../shared/client/session/session.ts";
import { SessionClient } from "../../../../shared/client/session/session-client.ts";
import type { Script, Seen } from "../support.ts";
import {
  A,
  B,
  C,
  failure,
  found,
  inTurn,
  json,
  problem,
  refused,
  row,
  scripted,
  silent,
  status,
  success,
  useVirtualTimeInEachTest,
  written,
} from "../support.ts";
import { follow, OneKey, pass, texts } from "../watch/support.ts";

/** Tests that without a channel, a timeout starts a second attempt beside the first. */

useVirtualTimeInEachTest();

const after =
  (ms: number, script: Script): Script =>
  async (seen) => {
    await sleep(ms, seen.signal);
    seen.signal.throwIfAborted();
    return await script(seen);
  };
const value = (text: string) => () => found(9, row("x", text, 9));
const logged = (status: number, code: string) => () =>
  json({ code, outcome: "none" }, status, { "raft-time": "1000" });
const keysOf = (calls: readonly Seen[]) =>
  new Set(calls.map(({ query }) => query.get("timeout")!.split("-call-")[1]));
const isOpen = ({ signal }: Seen) => !signal.aborted;

/** Every node is healthy, and A leads. */
const healthy =
  (script: Script): Script =>
  (seen) => {
    if (seen.path === "/status") return status(seen.node, seen.node === A ? "Leader" : "Follower");
    return seen.path === "/health" ? json({}) : script(seen);
  };

test("a read that takes 30 s is sent twice, gets the first answer, and cancels the other request", async () => {
  const { client, network } = scripted(inTurn(after(30_000, value("first")), after(30_000, value("second"))));
  expect((await success(client.get("x", { timeoutMs: 120_000 })))?.text()).toBe("first");
  expect(network.calls.slice(1).map(isOpen)).toEqual([false]);
});

test("if both attempts are overdue, the newer one gives way to the next node, until all are tried", async () => {
  const { client, network } = scripted(healthy(silent), { nodes: [A, B, C], timeoutMs: 60_000 });
  const read = client.get("x");
  await pass(30_000);
  expect([network.calls.map(isOpen), new Set(network.asked).size]).toEqual([[true, false, true], 3]);
  expect(await failure(read)).toMatchObject({ code: "timeout", outcome: "none" });
  expect(network.calls.filter(isOpen)).toEqual([]);
});

test.each([
  ["a refused connection", refused],
  ["400", problem(400, "bad-thing")],
  ["507", problem(507, "storage-full", { outcome: "none" })],
  ["an expired key", logged(503, "call-expired")],
])("%s ends only its own attempt, and the write keeps its key", async (_name, second) => {
  const slow = scripted(
    inTurn(
      after(9_000, () => written(7)),
      second,
    ),
    { retryUnknown: true },
  );
  expect(await success(slow.client.put("x", "5"))).toEqual({ ok: true, modifyIndex: 7 });
  expect(keysOf(slow.network.calls).size).toBe(1);

  const hung = scripted(inTurn(silent, second), { retryUnknown: true });
  expect(await failure(hung.client.put("x", "5"))).toMatchObject({ outcome: "unknown" });
});

test("a refusal of the first attempt leaves the outcome unknown while the second is open", async () => {
  const { client } = scripted(inTurn(after(6_000, problem(400, "bad-thing")), silent));
  expect(await failure(client.put("x", "5"))).toMatchObject({ outcome: "unknown" });
});

test.each([
  ["first", [after(6_000, logged(409, "taken")), silent]],
  ["second", [silent, logged(409, "taken")]],
])("a result from the log ends both attempts, if the %s brings it", async (_name, scripts) => {
  const { client } = scripted(inTurn(...scripts));
  const startedAt = performance.now();
  expect(await failure(client.put("x", "5"))).toMatchObject({ code: "taken", outcome: "none" });
  expect(performance.now() - startedAt).toBeLessThanOrEqual(6_000);
});

test("a node gets more time for a read after it has reported its timeout", async () => {
  const { client, network } = scripted(inTurn(problem(503, "timeout"), problem(503, "timeout"), value("5")));
  await success(client.get("x", { timeoutMs: 60_000 }));
  expect(network.calls.map(({ query }) => query.get("timeout"))).toEqual(["2000", "4000", "8000"]);
});

const renewed = () => json([{ ID: "s" }]);

test.each([
  ["first", [after(4_000, renewed), silent], 0],
  ["second", [silent, after(1_000, renewed)], 1],
])(
  "a lease counts from when the %s attempt was sent, if that is answered",
  async (_name, scripts, answered) => {
    const sentAt: number[] = [];
    const script = inTurn(...scripts, silent);
    const { network } = scripted((seen) => {
      sentAt.push(performance.now());
      return script(seen);
    });
    const client = new SessionClient(createCaller({ nodes: [A], fetch: network.fetch }));
    const stop = new AbortController();
    const renewal = new SessionRenewal(client, { session: "s", ageMs: stopwatch() }, 10_000, stop.signal);
    await pass(9_000);
    expect(renewal.remainingMs).toBeCloseTo(sentAt[answered]! + 10_000 - performance.now(), 0);
    expect(Number(network.calls[0]!.query.get("timeout"))).toBeGreaterThan(6_500);
    stop.abort();
    await pass(1);
  },
);

test.each([
  ["first", [after(3_000, problem(403, "forbidden")), after(2_000, renewed)]],
  ["second", [after(4_000, renewed), problem(403, "forbidden")]],
])("a renewal stays open although its %s attempt is refused", async (_name, scripts) => {
  const { network } = scripted(inTurn(...scripts));
  const caller = createCaller({ nodes: [A], fetch: network.fetch, timeoutMs: 3_333 });
  expect(await success(renewSession(caller, "s", new AbortController().signal, 6_600))).not.toBeNull();
});

test("a watch takes a slow first answer, and stays with the node that has answered first", async () => {
  const store = new OneKey();
  store.set("old");
  const slowly = after(4_000, (seen) => store.answer(seen));
  const { client, network } = scripted(healthy(inTurn(silent, slowly)), { nodes: [A, B] });
  const watch = follow(client.watch("x"));
  await pass(7_000);
  expect(texts(watch.seen)).toEqual(["old"]);
  expect(network.asked.map((node) => node === network.asked[0])).toEqual([true, false, false]);
  await watch.stop();
});

test("watches wait their turn, and that time does not count toward their timeout", async () => {
  const store = new OneKey();
  let [opening, most, retries] = [0, 0, 0];
  const { client, network } = scripted(
    async (seen) => {
      if (seen.query.has("index")) return await silent(seen);
      most = Math.max(most, ++opening);
      await sleep(10, seen.signal);
      opening--;
      return await store.answer(seen);
    },
    { timeoutMs: 25 },
  );
  const watches = Array.from({ length: 400 }, () => follow(client.watch("x", { onRetry: () => retries++ })));
  for (let step = 0; step < 8; step++) await pass(10);
  expect([most, retries, network.calls.length]).toEqual([128, 0, 800]);
  await Promise.all(watches.map((watch) => watch.stop()));
});
