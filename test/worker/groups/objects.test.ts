import { describe, expect, it, vi } from "vitest";
import { RaftLiteError } from "../../../shared/errors.ts";
import { defineObject } from "../../../shared/programs/objects/define-object.ts";
import { ids } from "../support/cluster.ts";
import { counter, Stage } from "../support/stage.ts";

const gate = defineObject({
  initial: () => ({ openedBy: ["initial"] }),
  commands: {
    open: (state, who: string) => state.openedBy.push(who),
    refuse(_, { code, status }: { code: string; status: number }) {
      throw new RaftLiteError(code, "not now", { status, details: { left: new Set([1n]), time: 5 } });
    },
    fail: function brokenHandler() {
      throw new TypeError("a bug in a handler");
    },
  },
  reads: { openedBy: (state) => state.openedBy },
});

/**
 * Asserts that the Worker contacts no further member after the first response. Extra attempts before that response are
 * allowed, because a member may be slow.
 */
async function inOneAttempt<Result>(stage: Stage<typeof gate>, ask: () => Promise<Result>): Promise<Result> {
  let isAnswered = false;
  let later = 0;
  stage.intercept = async ({ from }, send) => {
    if (from === "Worker" && isAnswered) later++;
    const answer = await send();
    isAnswered ||= from === "Worker";
    return answer;
  };
  try {
    return await ask();
  } finally {
    expect(later).toBe(0);
  }
}

describe("a `defineObject` state machine in a group", () => {
  it("reading a `defineObject` state machine in an empty group returns its `initial` state", async () => {
    const stage = new Stage({ machine: gate });
    expect([await stage.groups.getByName("room").openedBy(), await stage.bootstrapped()]).toEqual([
      ["initial"],
      [],
    ]);
  });

  it.each([
    ["slow-down", 429],
    ["forbidden", 403],
    ["no-leader", 503],
    ["call-expired", 503],
  ])(
    "a `defineObject` handler's error %s reaches the caller with its details, without a retry",
    async (code, status) => {
      const stage = new Stage({ machine: gate });
      const room = stage.groups.getByName("room");
      await expect(inOneAttempt(stage, () => room.refuse({ code, status }))).rejects.toMatchObject({
        code,
        status,
        details: { left: new Set([1n]), time: 5, outcome: "none" },
      });
      const body = JSON.stringify({ cmd: `refuse ${JSON.stringify({ code, status })}` });
      const reply = await inOneAttempt(stage, () => stage.ask("/g/room/command", { method: "POST", body }));
      expect([reply.status, reply.json()]).toMatchObject([status, { code, left: ["1"], time: 5 }]);
      // The next call needs no retry, so the error's `time` detail was not mistaken for the cluster's clock.
      await inOneAttempt(stage, () => room.open("ann"));
    },
  );

  it("an exception in a `defineObject` handler is logged with its stack", async () => {
    const logged = vi.spyOn(console, "log");
    const stage = new Stage({ machine: gate });
    await expect(inOneAttempt(stage, stage.groups.getByName("room").fail)).rejects.toMatchObject({
      code: "command-failed",
      status: 500,
    });
    expect(logged.mock.calls.join("\n")).toMatch(/\/room.*a bug in a handler at .*brokenHandler/);
  });

  it.each([
    ["older-members", 409],
    ["program-too-old", 503],
    ["legacy-missing", 503],
  ])(
    "a call fails once every member has returned %s, and is retried while any member returns another error",
    async (code, status) => {
      const stage = new Stage({ machine: gate });
      const room = stage.groups.getByName("room");
      const answer = (own: string) => ({
        error: { code: own, status, message: "", details: { outcome: "none" } },
      });
      stage.intercept = async () => answer(code);
      await expect(room.open("ann")).rejects.toMatchObject({ code, status });
      expect(stage.takeAsked()).toBe("ABC");
      stage.intercept = async (_, send) => {
        if (stage.calls.length === 2) throw new Error("Network connection lost.");
        return stage.calls.length <= 3 ? answer(code) : await send();
      };
      expect(await room.open("ann")).toBe(2);
    },
  );

  it("a `defineObject` group raises its cluster version, unlike key-value and `defineStateMachine` groups", async () => {
    const [object, machine, store] = [
      new Stage({ machine: gate }),
      new Stage({ machine: counter }),
      new Stage(),
    ];
    await object.groups.getByName("room").open("ann");
    await machine.groups.getByName("room").add(1);
    await store.put("key", "value");
    for (const [stage, level] of [
      [object, 7],
      [machine, 6],
      [store, 6],
    ] as const) {
      await stage.evict();
      for (const id of ids) expect((await stage.status(id)).raft.level).toBe(level);
    }
  });
});
