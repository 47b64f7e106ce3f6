import { describe, expect, it } from "vitest";
import { until } from "../../support/until.ts";
import type { Id } from "../support/cluster.ts";
import { ids } from "../support/cluster.ts";
import { counter, pause, Stage } from "../support/stage.ts";

type AnyStage = Pick<Stage, "intercept" | "chaos" | "kill" | "broken">;

const lost = () => Promise.reject(new Error("Network connection lost"));

/** Lets member A execute the Worker's next request, and then lets `trouble` decide what the Worker receives. */
function afterCommitAtA(stage: AnyStage, trouble: (answer: unknown) => Promise<unknown>): void {
  let atA: Promise<unknown> | undefined;
  stage.intercept = async ({ from }, send) => {
    if (from !== "Worker") return await send();
    // Hold further attempts until A has responded, because on a busy machine the Worker may try B earlier.
    if (atA !== undefined) return await atA.then(send);
    atA = send();
    return await trouble(await atA);
  };
}

const TROUBLES: [string, (stage: AnyStage) => Promise<unknown>][] = [
  ["the leader's response is lost", lost],
  ["the leader never responds", () => new Promise(() => undefined)],
  ["the leader is stopped", (stage) => stage.chaos("stop", "A").then(lost)],
  ["the leader crashes", (stage) => stage.kill("A").then(lost)],
];

describe.concurrent("a call that A has committed takes effect once", () => {
  it.each(TROUBLES)(
    "a retried call takes effect once and returns its first result when %s",
    async (_, trouble) => {
      const stage = new Stage({ machine: counter });
      const room = stage.groups.getByName("room");
      afterCommitAtA(stage, () => trouble(stage));
      expect(await room.add(10)).toBe(10);
      expect(stage.takeAsked()).toMatch(/^A+B/);
      expect(await room.count()).toBe(10);
    },
  );

  it.each(TROUBLES)("a retried HTTP write takes effect once when %s", async (_, trouble) => {
    const stage = new Stage();
    afterCommitAtA(stage, () => trouble(stage));
    await stage.put("key?cas=0", "1");
    expect(stage.takeAsked()).toMatch(/^A+B/);
  });

  it("a retried session creation returns the same session id from another member", async () => {
    const stage = new Stage();
    let first: unknown;
    afterCommitAtA(stage, async (answer) => {
      first = await (answer as Response).json();
      return await lost();
    });
    const second = (await stage.ask("/g/room/v1/session/create", { method: "PUT" })).json();
    expect(second).toEqual(first);
    expect((await stage.ask("/g/room/v1/session/list")).json()).toMatchObject([second]);
  });

  it("a retried call whose result was not kept reports that it has already been applied", async () => {
    const stage = new Stage({ machine: counter });
    const room = stage.groups.getByName("room");
    afterCommitAtA(stage, lost);
    const { intercept } = stage;
    // Delay the retry, because a member would still have the result if it applied the original entry while the retry waited.
    stage.intercept = async (call, send) => {
      if (call.method === "raftAsk" && call.to !== "A")
        await until("it has applied the entry", async () => {
          const states = await Promise.all(ids.map((id) => stage.status(id)));
          return states.every(({ commitIndex }) => commitIndex >= 0);
        });
      return await intercept(call, send);
    };
    await expect(room.addLoudly()).rejects.toMatchObject({
      code: "result-lost",
      status: 500,
      details: { applied: true },
    });
    expect(await room.count()).toBe(1);
  });

  it("a retried group deletion does not erase later writes", async () => {
    const stage = new Stage();
    await stage.put("old", "1", "/g/room/A");
    afterCommitAtA(stage, () => stage.put("new", "2").then(lost));
    await stage.groups.delete("room");
    expect([await stage.get("old"), await stage.get("new")]).toEqual([null, "2"]);
  });

  it("a call takes effect once even if all members are evicted before its retry", async () => {
    const stage = new Stage({ machine: counter });
    const room = stage.groups.getByName("room");
    let repeat!: () => Promise<unknown>;
    stage.intercept = ({ method }, send) => {
      if (method === "raftAsk") repeat ??= send;
      return send();
    };
    await room.add(1);
    await stage.evict();
    expect(await repeat()).toMatchObject({ value: 1 });
    expect(await room.count()).toBe(1);
  });

  it("a duplicate of a call that arrives after the call has expired has no effect", async () => {
    const stage = new Stage({ machine: counter });
    const room = stage.groups.getByName("room");
    let late: unknown;
    stage.intercept = async ({ method, args }, send) => {
      if (method !== "raftAsk" || late !== undefined) return await send();
      const request = args[0] as { call: object };
      const { call } = request;
      request.call = { id: crypto.randomUUID(), until: Date.now() - 1000 };
      late = await send();
      request.call = call;
      return await send();
    };
    expect(await room.add(1)).toBe(1);
    expect(late).toMatchObject({ error: { code: "call-expired" } });
  });
});

describe.concurrent("with one member down and the default timings", () => {
  const takeDown = async (stage: AnyStage, fault: string, id: Id) => {
    if (fault !== "throw") return await stage.chaos(fault, id);
    stage.broken.add(id);
    await stage.kill(id);
  };
  const cases = ["stop", "cut", "throw"].flatMap((fault) => ids.map((id) => [fault, id] as const));

  it.each(cases)("no call to a new group fails with one member down (%s %s)", async (fault, id) => {
    const stage = new Stage({ machine: counter });
    const room = stage.groups.getByName("room");
    await takeDown(stage, fault, id);
    expect([await room.count(), await room.add(1), await room.add(1), await room.count()]).toEqual([
      0, 1, 2, 2,
    ]);
  });

  it.each(cases)("no call to an evicted group fails with one member down (%s %s)", async (fault, id) => {
    const stage = new Stage({ machine: counter });
    const room = stage.groups.getByName("room");
    await room.add(1);
    await stage.evict();
    await takeDown(stage, fault, id);
    const [count, ...sums] = await Promise.all([room.count(), room.add(1), room.add(1)]);
    expect([count > 0, sums.sort()]).toEqual([true, [2, 3]]);
    await stage.groups.delete("room");
    expect(await room.count()).toBe(0);
  });

  it("after a member was down, the next HTTP request or method call tries that member last", async () => {
    const stage = new Stage({ machine: counter });
    await stage.chaos("stop", "A");
    stage.takeAsked();
    await stage.ask("/g/room/status");
    await stage.groups.getByName("room").count();
    expect(stage.takeAsked()).toBe("ABB");
  });

  it("leadership returns to a group's preferred leader, member A, after A restarts", async () => {
    const stage = new Stage();
    await stage.chaos("stop", "A");
    await stage.put("key", "1");
    expect((await stage.status("B")).leader).toMatch(/^[BC]$/);
    await stage.chaos("start", "A");
    await until("A leads", async () => {
      await stage.put("key", "2");
      return (await stage.status("B")).leader === "A";
    });
  });

  it.each(["stop", "crash"])(
    "a blocking read waits only at A, and fails over to B when A goes down (%s)",
    async (fault) => {
      const stage = new Stage();
      await stage.put("key", "1", "/g/room/A");
      const index = (await stage.ask("/g/room/A/v1/kv/key")).headers.get("x-consul-index");
      stage.takeAsked();
      const waiting = stage.get(`key?index=${index}&wait=50s`);
      await pause(2500);
      expect(stage.takeAsked()).toBe("A");
      await stage.chaos(fault, "A");
      await until("B is asked", () => stage.takeAsked().includes("B"));
      await stage.put("key", "2");
      expect(await waiting).toBe("2");
    },
  );
});
