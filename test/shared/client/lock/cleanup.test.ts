import { once } from "node:events";
import { describe, expect, test, vi } from "vitest";
import { createCaller } from "../../../../shared/client/caller.ts";
import { notDone } from "../../../../shared/client/errors.ts";
import { SessionCleanup } from "../../../../shared/client/session/cleanup.ts";
import { A, useVirtualTimeInEachTest } from "../support.ts";
import { contended } from "./queue-support.ts";
import { breakOff, pause } from "./support.ts";

const LONG = { ttlMs: 120_000 };

test.for(
  [15, 30].flatMap((seconds) =>
    ["crash", "partition"].flatMap((fault) => [1, 3].map((replicas) => ({ seconds, fault, replicas }))),
  ),
)(
  "after a $fault of $seconds s, one of $replicas replicas leads within 5 s",
  { tags: ["long"] },
  async ({ seconds, fault, replicas }) => {
    const { world, contender, crash } = await contended(["A", "B", "C"]);
    let leaders = 0;
    for (let count = 0; count < replicas; count++)
      void contender().client.elect("job", async ({ lost }) => {
        leaders++;
        await once(lost, "abort");
        leaders--;
      });
    // The second round's leader has come through the queue.
    for (let round = 0; round < 2; round++) {
      await world.run(1_000);
      for (const machine of world.machines) fault === "crash" ? crash(machine) : world.isolate(machine);
      await world.run(1_000 * seconds);
      expect(leaders).toBe(0);
      world.heal();
      for (const machine of world.machines) if (!machine.isUp) await machine.start();
      await world.until(() => world.leaders.length === 1);
      await world.until(() => leaders === 1, 5_000);
    }
  },
);

describe("the next successful request cleans up, without a lock-delay", () => {
  test.for(["holder", "queued holder", "waiter", "registration", "lock", "tryLock"] as const)(
    "after a %s",
    async (kind) => {
      const { world, get, other, contender, enqueue, counted, remains, sessions } = await contended();
      const { client, link, kill } = contender();
      if (kind === "lock" || kind === "tryLock") {
        link.send = async (request) => {
          kill();
          await counted(request);
          return breakOff();
        };
        await expect(get(client[kind]("job", LONG))).rejects.toThrow();
      } else if (kind === "holder" || kind === "registration") {
        const held = await get<{ release(): Promise<void> }>(
          kind === "holder" ? client.lock("job", LONG) : client.register("job", "", LONG),
        );
        kill();
        await get(held.release());
      } else {
        const first = await get(other.lock("job"));
        const { call } = await enqueue(client, { ...LONG, timeoutMs: 1_000 });
        if (kind === "waiter") kill();
        await get(first.release());
        await world.until(() => !call.isPending);
        kill();
        if (kind !== "waiter") await get(call.value.release());
      }
      await world.run(20_000);
      const send = vi.fn(counted);
      link.send = send;
      await world.run(20_000);
      expect([send.mock.calls, sessions().length]).toEqual([[], 1]);
      await get(client.get("other"));
      await world.run(100);
      expect(await remains()).toEqual([]);
    },
  );
});

test("a session is not destroyed while its keys cannot be deleted", async () => {
  const { world, get, contender, counted, remains, sessions } = await contended();
  const { client, link } = contender();
  const lock = await get(client.lock("job", LONG));
  link.send = (request) => (request.url.includes("/txn") ? breakOff() : counted(request));
  await get(lock.release());
  await get(client.get("other"));
  await world.run(10_000);
  expect(sessions()).toHaveLength(1);
  link.send = counted;
  await get(client.get("other"));
  await world.run(100);
  expect(await remains()).toEqual([]);
});

test("a late cleanup neither shortens a lock-delay nor touches the next holder", async () => {
  const { world, get, other, contender, counted } = await contended();
  const { client, link, kill } = contender();
  const locks = [await get(client.lock("delayed")), await get(client.lock("taken", { lockDelayMs: 0 }))];
  kill();
  await get(Promise.all(locks.map((lock) => lock.release())));
  const next = await get(other.lock("taken"));
  link.send = counted;
  await get(client.get("other"));
  await world.run(5_000);
  expect([await get(other.tryLock("delayed")), next.lost.aborted]).toEqual([null, false]);
});

describe("SessionCleanup", () => {
  useVirtualTimeInEachTest();
  const outage = notDone(503, "timeout", "");

  test("remembers 10,000 sessions without a timer, and retries 64 at a time", async () => {
    const cleanup = new SessionCleanup(createCaller({ nodes: [A] }));
    let [isDown, done] = [true, 0];
    for (let count = 0; count < 10_100; count++)
      await cleanup.run(async () => (isDown ? Promise.reject(outage) : done++));
    expect(vi.getTimerCount()).toBe(0);
    isDown = false;
    cleanup.recordSuccess();
    cleanup.recordSuccess();
    expect(done).toBe(64);
    await vi.advanceTimersByTimeAsync(1);
    expect(done).toBe(10_000);
  });

  test("a request that succeeds while a cleanup hangs causes one retry", async () => {
    const cleanup = new SessionCleanup(createCaller({ nodes: [A] }));
    const task = vi.fn(() => pause(2_000).then(() => Promise.reject(outage)));
    void cleanup.run(task);
    cleanup.recordSuccess();
    await vi.advanceTimersByTimeAsync(3_000);
    cleanup.recordSuccess();
    await vi.advanceTimersByTimeAsync(60_000);
    expect(task).toHaveBeenCalledTimes(3);
  });

  test("resumes a retry that has vanished with its Worker's request, and drops a permanent error", async () => {
    const cleanup = new SessionCleanup(createCaller({ nodes: [A] }));
    const task = vi
      .fn()
      .mockRejectedValueOnce(outage)
      .mockReturnValueOnce(new Promise(() => undefined))
      .mockRejectedValue(notDone(401, "unauthorized", ""));
    await cleanup.run(task);
    for (let round = 0; round < 4; round++) {
      cleanup.recordSuccess();
      await vi.advanceTimersByTimeAsync(5_000);
    }
    expect(task).toHaveBeenCalledTimes(3);
  });
});
