import { describe, expect, test } from "vitest";
import { LockLedger, WriteLedger } from "../../bench/soak/checks.ts";
import { nextFault } from "../../bench/soak/faults.ts";
import type { Fault } from "../../bench/soak/record.ts";
import { STEADY } from "../../bench/soak/record.ts";

describe("a read", () => {
  function ledgerOf(...writes: readonly [value: string | null, sentAt: number, acknowledgedAt: number][]) {
    const ledger = new WriteLedger();
    for (const [value, sentAt, acknowledgedAt] of writes) {
      ledger.acknowledge("x", ledger.send("x", value, sentAt), acknowledgedAt);
    }
    return ledger;
  }

  test("must not miss an acknowledged put or deletion", () => {
    expect(ledgerOf(["one", 0, 1]).violation("x", null, 2)).toMatch(/x is absent, and should be one/);
    expect(ledgerOf(["one", 0, 1], ["two", 2, 3]).violation("x", "one", 4)).toMatch(/should be two/);
    expect(ledgerOf(["one", 0, 1], [null, 2, 3]).violation("x", "one", 4)).toMatch(/should be absent/);
    expect(ledgerOf().violation("x", "never written", 0)).not.toBeNull();
  });

  test("may return the older value if it was sent before the acknowledgement", () => {
    const ledger = ledgerOf(["one", 0, 1], ["two", 2, 5], ["three", 6, 7]);
    expect(["one", "two", "three"].map((value) => ledger.violation("x", value, 4))).toEqual([
      null,
      null,
      null,
    ]);
  });

  test("may return either of two concurrent writes", () => {
    const ledger = ledgerOf(["one", 0, 3], ["two", 1, 4]);
    expect(["one", "two"].map((value) => ledger.violation("x", value, 9))).toEqual([null, null]);
  });

  test("may return a failed write that took effect late, but not for ever", () => {
    const ledger = new WriteLedger();
    ledger.fail(ledger.send("x", "failed", 0), 1);
    expect(ledger.violation("x", null, 2)).toBeNull();
    ledger.acknowledge("x", ledger.send("x", "two", 2), 3);
    expect(ledger.violation("x", "failed", 4)).toBeNull();
    ledger.acknowledge("x", ledger.send("x", "three", 70_000), 70_001);
    expect(ledger.violation("x", "failed", 70_002)).not.toBeNull();
  });
});

describe("an acquisition", () => {
  function second(firstHoldsUntil: number, token: number, holdsUntil: number) {
    const ledger = new LockLedger();
    expect(ledger.acquire("job", { session: "s1", token: 5, holdsUntil: firstHoldsUntil }, -1)).toBeNull();
    return ledger.acquire("job", { session: "s2", token, holdsUntil }, 50);
  }

  test("must wait for the release or the end of the TTL", () => {
    expect(second(100, 6, 150)).toBe("job has two holders: s1 and s2");
    expect([second(0, 6, 150), second(40, 6, 150)]).toEqual([null, null]);
  });

  test("must have a higher token", () => {
    expect(second(0, 5, 150)).toBe("the token of job went from 5 to 5");
  });

  test("proves nothing if its answer came after its own TTL", () => {
    expect(second(100, 4, 45)).toBeNull();
  });
});

test("the faults restart leaders and followers in both ways, and only pause the steady node", () => {
  const faults: Fault[] = [];
  let leader = STEADY;
  for (let seconds = 0; seconds < 12; seconds++) {
    const fault = nextFault(faults, leader);
    faults.push({ seconds, ...fault });
    if (fault.node === leader) leader = leader === STEADY ? 1 : STEADY;
  }
  const followers = ["1 follower SIGKILL", "1 follower SIGTERM", "2 follower SIGKILL", "2 follower SIGTERM"];
  expect(faults.map(({ node, role, signal }) => `${node} ${role} ${signal}`)).toEqual([
    ...[...followers, "0 leader SIGSTOP", "1 leader SIGKILL"],
    ...[...followers, "0 leader SIGSTOP", "1 leader SIGTERM"],
  ]);
});
