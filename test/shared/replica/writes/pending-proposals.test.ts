import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import * as fc from "fast-check";
import { beforeEach, describe, expect, test } from "vitest";
import type { Forward, ForwardResult } from "../../../../shared/replica/messages.ts";
import type { CommandOutcome } from "../../../../shared/replica/requests.ts";
import type { PendingCommand } from "../../../../shared/replica/writes/pending-command.ts";
import { PendingProposals } from "../../../../shared/replica/writes/pending-proposals.ts";
import { commandEntry, origin } from "../../../support/virtual/entries.ts";
import { settled, Waiting } from "../../../support/virtual/waiting.ts";

const boot = 4;
let commands: PendingProposals;
/** The leader's current incarnation. It is undefined for a leader of release 0.1, which has no incarnation id. */
let run: string | undefined;

beforeEach(() => {
  run = "first";
  commands = new PendingProposals("N", boot, () => null);
});

function add(
  rest: { bytes?: number; deadline?: number; forward?: boolean } = {},
  to = commands,
): Waiting<CommandOutcome> {
  const { bytes = 10, deadline = 5000, forward = true } = rest;
  return new Waiting(
    new Promise((resolve, reject) =>
      to.add({ schema: 1, bytes: new Uint8Array(bytes), size: bytes, deadline, forward, resolve, reject }),
    ),
  );
}

const everything = Number.POSITIVE_INFINITY;
const unsent = () => {
  const taken = commands.takeUnsent(everything);
  for (const one of taken) commands.putBack(one, Number.NEGATIVE_INFINITY);
  return taken.map(({ sequence }) => sequence);
};
const send = (now = 0, to = "L") => commands.forward(commands.takeUnsent(everything), to, run, now);
const answer = ({ call }: Forward, now: number, ...results: readonly ForwardResult[]) =>
  commands.recordAnswer(
    { type: "ForwardResponse", from: "L", to: "N", boot, call, ...(run !== undefined && { run }), results },
    now,
  );
const appended = (sequence: number, index: number, term = 1): ForwardResult => ({
  sequence,
  outcome: "appended",
  index,
  term,
});
const refused = (sequence: number): ForwardResult => ({ sequence, outcome: "refused", reason: "not-leader" });
const apply = (sequence: number, index: number, term = 1) => {
  const from = origin(sequence, { boot });
  commands.complete(commandEntry(index, { from, term }), "L", `result ${sequence}`);
  commands.recordApplied(index, term);
};

describe("a command", () => {
  test("a pending command completes when this node applies it, whatever the leader has responded", async () => {
    const waiting = [add(), add(), add()];
    answer(send(), 1, appended(1, 10), appended(2, 11));
    for (const [i, one] of waiting.entries()) {
      apply(i + 1, 10 + i, 3);
      await settled();
      expect(one.value).toEqual({
        index: 10 + i,
        ordinal: 9 + i,
        term: 3,
        leader: "L",
        result: `result ${i + 1}`,
      });
    }
    expect(commands).toMatchObject({ count: 0, bytes: 0, hasUnsent: false });
  });

  test("a log entry from another node, or from before this node's restart, does not complete a pending command", async () => {
    const waiting = add();
    commands.complete(commandEntry(1, { from: origin(1, { boot: boot - 1 }) }), "L", "x");
    commands.complete(commandEntry(1, { from: origin(1, { boot, node: "M" }) }), "L", "x");
    commands.complete(commandEntry(1), "L", "x");
    await settled();
    expect(waiting.isPending).toBe(true);
  });

  test("a command keeps its sequence number across retries, and carries the oldest pending number as `floor`", () => {
    for (let i = 0; i < 3; i++) add();
    expect(send().commands.map(({ sequence, floor }) => [sequence, floor])).toEqual([
      [1, 1],
      [2, 1],
      [3, 1],
    ]);
    apply(2, 5);
    expect(commands.origin({ sequence: 3 } as PendingCommand)).toEqual({
      node: "N",
      boot,
      sequence: 3,
      floor: 1,
    });
    apply(1, 6);
    commands.recordLeaderChange();
    expect(send().commands).toMatchObject([{ sequence: 3, floor: 3 }]);
    apply(3, 7);
    add();
    expect(send().commands).toMatchObject([{ sequence: 4, floor: 4 }]);
  });

  test("commands are sent in order, in size-limited batches of at least one command", () => {
    for (const bytes of [60, 60, 200, 10]) add({ bytes });
    const batches = [];
    while (commands.hasUnsent) batches.push(commands.takeUnsent(100).map(({ sequence }) => sequence));
    expect(batches).toEqual([[1], [2], [3], [4]]);
    for (const bytes of [40, 40, 40]) add({ bytes });
    expect(commands.takeUnsent(100).map(({ sequence }) => sequence)).toEqual([5, 6]);
  });
});

describe("resending a command", () => {
  beforeEach(() => {
    add();
    add();
  });

  test("a command is resent after a pause if the leader rejected it", () => {
    answer(send(0), 100, refused(1), appended(2, 8));
    expect(commands.holdUntil).toBe(120);
    expect(unsent()).toEqual([1]);
  });

  test("a command is resent after a pause if its latest RPC failed", () => {
    const first = send(0);
    commands.recordFailedRpc(first, false, 100);
    expect(commands.holdUntil).toBe(120);
    const second = send(200);
    commands.recordFailedRpc(first, false, 300);
    expect(commands.hasUnsent).toBe(false);
    commands.recordFailedRpc(second, false, 300);
    expect(unsent()).toEqual([1, 2]);
  });

  test("a command is resent after one second without a response", () => {
    send(100);
    expect(commands.deadline).toBe(1100);
    commands.retry(1099);
    expect(commands.hasUnsent).toBe(false);
    commands.retry(1100);
    expect(unsent()).toEqual([1, 2]);
  });

  test("an unanswered command is resent at once when the leader changes", () => {
    answer(send(0), 10, appended(2, 8));
    commands.recordLeaderChange();
    expect(commands.holdUntil).toBe(Number.NEGATIVE_INFINITY);
    expect(unsent()).toEqual([1]);
  });

  test.each([
    ["another entry took its index", 8, 1],
    ["an entry of a later term came before it", 3, 2],
  ])("an appended command is resent if %s", (_why, index, term) => {
    answer(send(), 1, appended(1, 8), appended(2, 9));
    commands.recordLeaderChange();
    commands.recordApplied(2, 1);
    expect(commands.hasUnsent).toBe(false);
    commands.recordApplied(index, term);
    expect(unsent()).toEqual(term === 1 ? [1] : [1, 2]);
  });

  test("a command that this node proposed as leader is resent once an entry of a later term is applied", () => {
    for (const one of commands.takeUnsent(everything)) commands.recordProposed(one, 5 + one.sequence, 1);
    commands.recordLeaderChange();
    commands.recordApplied(6, 2);
    expect(unsent()).toEqual([1, 2]);
  });

  test("after a leader change, applying an entry checks only the pending commands from before that change", () => {
    const earlier = commands.takeUnsent(everything);
    answer(commands.forward(earlier, "L", run, 0), 1, appended(1, 8), appended(2, 9));
    commands.recordLeaderChange();
    for (let more = 0; more < 100; more++) add();
    const later = commands.takeUnsent(everything);
    for (const one of later) commands.recordProposed(one, 10 + one.sequence, 2);
    const checked = new Set<number>();
    for (const one of [...earlier, ...later]) {
      const { sequence, attempt } = one;
      Object.defineProperty(one, "attempt", { get: () => checked.add(sequence) && attempt });
    }
    commands.recordApplied(1, 1);
    expect([...checked]).toEqual([1, 2]);
    apply(1, 8);
    apply(2, 9);
    checked.clear();
    for (let index = 10; index < 1_000; index++) commands.recordApplied(index, 2);
    expect([...checked]).toEqual([]);
  });

  test("a command is never resent once the leader has applied it", () => {
    answer(send(), 1, { sequence: 1, outcome: "applied" }, { sequence: 2, outcome: "applied" });
    commands.recordLeaderChange();
    commands.recordApplied(1000, 1000);
    expect(commands.hasUnsent).toBe(false);
  });

  test("a stale response, from before a restart or to an older RPC, does not cause a command to be resent", () => {
    const first = send(0);
    commands.retry(1000);
    const second = send(1000);
    answer(first, 1001, refused(1), appended(2, 8));
    expect(commands.hasUnsent).toBe(false);
    commands.recordAnswer(
      {
        type: "ForwardResponse",
        from: "L",
        to: "N",
        boot: boot - 1,
        call: second.call,
        results: [refused(1)],
      },
      1001,
    );
    expect(commands.hasUnsent).toBe(false);
    answer(second, 1002, refused(1), refused(2));
    expect(unsent()).toEqual([1, 2]);
  });
});

describe("a command that times out", () => {
  type Step = (calls: Forward[]) => unknown;
  const sends: Step = (calls) => calls.push(send());
  const again: Step = (calls) => {
    commands.recordLeaderChange();
    calls.push(send());
  };
  const fails =
    (neverArrived: boolean): Step =>
    (calls) =>
      commands.recordFailedRpc(calls.at(-1) as Forward, neverArrived, 0);
  const answers =
    (result: ForwardResult, at = -1): Step =>
    (calls) =>
      answer(calls.at(at) as Forward, 0, result);
  const proposes: Step = () => {
    for (const one of commands.takeUnsent(everything)) commands.recordProposed(one, 5, 1);
  };
  const runsAs =
    (next: string | undefined): Step =>
    () => {
      run = next;
    };
  const isLost: Step = () => {
    commands.recordLeaderChange();
    commands.recordApplied(9, 9);
  };

  test.each<["none" | "unknown", string, Step[]]>([
    ["none", "was never sent", []],
    ["unknown", "is in flight", [sends]],
    ["none", "certainly never reached the leader", [sends, fails(true)]],
    ["unknown", "was sent and may have arrived", [sends, fails(false)]],
    ["none", "was refused", [sends, answers(refused(1))]],
    ["unknown", "is in a leader's log", [sends, answers(appended(1, 5))]],
    ["unknown", "was lost from a leader's log", [sends, answers(appended(1, 5)), isLost]],
    ["unknown", "was in this node's log", [proposes]],
    ["unknown", "was lost from this node's log", [proposes, isLost]],
    ["unknown", "was refused while an earlier RPC is pending", [sends, again, answers(refused(1))]],
    [
      "unknown",
      "was refused by a leader that restarted after the RPC was sent",
      [sends, runsAs("second"), answers(refused(1))],
    ],
    [
      "none",
      "was refused, resent after the leader restarted, and refused again",
      [sends, answers(refused(1)), runsAs("second"), again, answers(refused(1))],
    ],
    ["unknown", "was refused by a leader of release 0.1", [runsAs(undefined), sends, answers(refused(1))]],
    [
      "unknown",
      "was refused by a leader that was downgraded to release 0.1 meanwhile",
      [sends, runsAs(undefined), answers(refused(1))],
    ],
    [
      "unknown",
      "was refused by a leader that was upgraded from release 0.1 meanwhile",
      [runsAs(undefined), sends, runsAs("first"), answers(refused(1))],
    ],
    ["none", "was refused twice", [sends, again, answers(refused(1), 0), answers(refused(1))]],
    [
      "unknown",
      "was refused on a retry, but its first RPC may have arrived",
      [sends, fails(false), again, answers(refused(1))],
    ],
    [
      "none",
      "got a late refusal of its first RPC, and its retry never arrived",
      [sends, fails(false), answers(refused(1)), again, fails(true)],
    ],
  ])("a command times out with the outcome %s if it %s", async (outcome, _why, steps) => {
    const waiting = add({ deadline: 1000 });
    const calls: Forward[] = [];
    for (const step of steps) step(calls);
    commands.expire(999, "L");
    await settled();
    expect(waiting.isPending).toBe(true);
    commands.expire(1000, "L");
    await settled();
    expect(waiting.error).toMatchObject({ code: "timeout", status: 503, details: { outcome, leader: "L" } });
    expect(commands).toMatchObject({ count: 0, bytes: 0, hasUnsent: false });
  });

  test("a command times out with `no-leader` if no leader is known", async () => {
    const waiting = add({ deadline: 1000 });
    commands.expire(1000, null);
    await settled();
    expect(waiting.error).toMatchObject({ code: "no-leader", status: 503, details: { outcome: "none" } });
  });

  test("a command times out with the outcome `none` only if every RPC is known to have had no effect", async () => {
    const ends = ["open", "lost", "never arrived", "refused", "appended", "applied"] as const;
    await fc.assert(
      fc.property(
        fc.array(fc.constantFrom(...ends), { maxLength: 6 }),
        fc.boolean(),
        async (history, late) => {
          commands = new PendingProposals("N", boot, () => null);
          const waiting = add({ deadline: 10_000 });
          const calls = history.map((end) => {
            // An appended command is resent only after the leader has changed and another entry was applied at its index.
            commands.recordLeaderChange();
            commands.recordApplied(9, 9);
            const batch = commands.takeUnsent(everything);
            return { end, call: batch.length > 0 ? commands.forward(batch, "L", run, 0) : null };
          });
          for (const { end, call } of late ? [...calls].reverse() : calls) {
            if (call === null) continue;
            if (end === "lost" || end === "never arrived") commands.recordFailedRpc(call, end !== "lost", 0);
            if (end === "refused") answer(call, 0, refused(1));
            if (end === "appended") answer(call, 0, appended(1, 5));
            if (end === "applied") answer(call, 0, { sequence: 1, outcome: "applied" });
          }
          commands.expire(10_000, "L");
          await settled();
          const certain = calls.every(
            ({ end, call }) => call === null || end === "never arrived" || end === "refused",
          );
          expect(waiting.error.details).toMatchObject({ outcome: certain ? "none" : "unknown" });
        },
      ),
      { numRuns: 200 },
    );
  });
});

describe("rejecting several pending commands at once", () => {
  test("`rejectAll` gives a sent command the outcome `unknown`, and an unsent one the outcome `none`", async () => {
    const sent = add();
    send();
    const waiting = add();
    commands.rejectAll((outcome) => Object.assign(new Error(outcome)) as never);
    await settled();
    expect(() => sent.value).toThrow("unknown");
    expect(() => waiting.value).toThrow("none");
    expect(commands.count).toBe(0);
  });

  test("`rejectStaying` rejects a `forward: false` command that waits to be sent, but not one that is already proposed", async () => {
    const staying = add({ forward: false });
    const proposed = commands.takeUnsent(everything)[0] as PendingCommand;
    commands.recordProposed(proposed, 5, 1);
    const waiting = add({ forward: false });
    const free = add();
    commands.rejectStaying((outcome) => new Error(outcome) as never);
    await settled();
    expect(staying.isPending).toBe(true);
    expect(() => waiting.value).toThrow("none");
    expect(free.isPending).toBe(true);
    commands.recordLeaderChange();
    commands.recordApplied(5, 2);
    commands.rejectStaying((outcome) => new Error(outcome) as never);
    await settled();
    expect(() => staying.value).toThrow("unknown");
  });
});

test("the next deadline is that of the pending command that expires first", () => {
  expect(commands.deadline).toBe(everything);
  add({ deadline: 900 });
  add({ deadline: 300 });
  expect(commands.deadline).toBe(300);
  commands.expire(300, null);
  expect(commands.deadline).toBe(900);
  send(0);
  expect(commands.deadline).toBe(900);
  commands.expire(900, null);
  expect(commands.count).toBe(0);
});

test("no deadline remains once all commands have completed", () => {
  add({ deadline: 60_000 });
  send();
  expect(commands.deadline).toBeLessThan(60_000);
  apply(1, 1);
  expect(commands.deadline).toBe(everything);
});

test("expired commands are freed, also while there is no leader and other commands wait", async () => {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  const givenUp: WeakRef<Uint8Array>[] = [];
  const addBriefly = (deadline: number): void => {
    const bytes = new Uint8Array(1 << 16);
    givenUp.push(new WeakRef(bytes));
    commands.add({
      schema: 1,
      bytes,
      size: bytes.length,
      deadline,
      forward: true,
      resolve: () => {},
      reject: () => {},
    });
  };
  for (let i = 0; i < 200; i++) add({ bytes: 1, deadline: 1e9 });
  for (let now = 1; now <= 20; now++) {
    for (let i = 0; i < 10; i++) addBriefly(now);
    commands.expire(now, null);
  }
  await settled();
  collect();
  expect(commands.count).toBe(200);
  expect(givenUp.filter((bytes) => bytes.deref() !== undefined)).toHaveLength(0);
});
