import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import type { GroupRequest, MemberAttempt, MemberReply } from "../../../shared/groups/attempts.ts";
import { Failover } from "../../../shared/groups/failover.ts";
import { RELOAD_REASON } from "../../../shared/groups/reload.ts";
import { platformHost } from "../../../worker/groups/platform-host.ts";

type Behaviour = (attempt: MemberAttempt) => Promise<MemberReply<string>>;

const answers: Behaviour = async ({ member }) => ({ answer: member });
const silent: Behaviour = () => new Promise(() => undefined);
const breaks: Behaviour = () => Promise.reject(new Error("Network connection lost"));
const says =
  (status: number, code: string, outcome = "none", applied?: true): Behaviour =>
  async () => ({ answer: `${code} ${outcome}`, problem: { status, code, outcome, applied } });
const stopped = says(503, "stopped");
const delayed =
  (ms: number, then: Behaviour): Behaviour =>
  async (attempt) => {
    await new Promise((resolve) => setTimeout(resolve, ms));
    return await then(attempt);
  };
const leaderless: Behaviour = (attempt) => delayed(attempt.timeoutMs, says(503, "no-leader"))(attempt);

const HOUR_MS = 3_600_000;

let failover: Failover;
/** How far the Worker's clock is ahead of the true time, which is `Date.now()`. */
let aheadMs: number;

const createFailover = () => new Failover({ ...platformHost, wallTime: () => Date.now() + aheadMs });

beforeEach(() => {
  vi.useFakeTimers();
  aheadMs = 0;
  failover = createFailover();
});
afterEach(() => void vi.useRealTimers());

/** Runs one request in virtual time. In the result, `asked` lists the member and the start time of each attempt. */
async function run(members: readonly Behaviour[], more: Partial<GroupRequest<string>> = {}) {
  const start = Date.now();
  const asked: string[] = [];
  const attempts: MemberAttempt[] = [];
  const send = (attempt: MemberAttempt) => {
    asked.push(`${attempt.member}@${Date.now() - start}`);
    attempts.push(attempt);
    return members["ABC".indexOf(attempt.member)]!(attempt);
  };
  const ended = failover
    .ask({ name: "room", isWrite: true, timeoutMs: 10_000, send, ...more })
    .catch((error) => `${error.code} ${error.details.outcome}`)
    .then((answer) => ({ answer, tookMs: Date.now() - start, timers: vi.getTimerCount() }));
  await vi.runAllTimersAsync();
  return { ...(await ended), asked, attempts };
}

describe("the Worker's failover between a group's members", () => {
  it("the Worker sends a request only to the group's first member if that member responds, and leaves no timer", async () => {
    expect(await run([answers])).toMatchObject({ answer: "A", asked: ["A@0"], tookMs: 0, timers: 0 });
  });

  it("the Worker tries the next member at once after a platform error or a 503", async () => {
    const asked = ["A@0", "B@0", "C@0"];
    expect(await run([breaks, stopped, answers])).toMatchObject({ answer: "C", asked, timers: 0 });
  });

  it("the Worker retries an attempt that a hot reload interrupted, and treats its outcome as unknown", async () => {
    const reloaded = vi.fn(stopped).mockRejectedValueOnce(new Error(RELOAD_REASON));
    const { attempts, ...rest } = await run([reloaded, stopped, stopped], { timeoutMs: 100 });
    expect(rest).toMatchObject({ answer: "node-unreachable unknown", asked: ["A@0", "A@0", "B@0", "C@0"] });
    expect(attempts[1]!.call).toEqual(attempts[0]!.call);
  });

  it("the Worker backs off from a member after repeated platform errors", async () => {
    const { asked } = await run([breaks, breaks, breaks], { timeoutMs: 5000 });
    expect(asked.filter((one) => one[0] === "A")).toEqual(
      [0, 200, 600, 1400, 3000, 4600].map((at) => `A@${at}`),
    );
  });

  it("the Worker does not retry an overloaded member, and treats that attempt's outcome as unknown", async () => {
    const overloaded: Behaviour = () =>
      Promise.reject(Object.assign(new Error("busy"), { overloaded: true }));
    const answer = "node-unreachable unknown";
    const all = await run([overloaded, overloaded, overloaded]);
    expect(all).toMatchObject({ answer, asked: ["A@0", "B@0", "C@0"], tookMs: 0 });
    const one = await run([overloaded, stopped, stopped], { timeoutMs: 300 });
    expect(one).toMatchObject({ answer, asked: ["A@0", "B@0", "C@0", "B@200", "C@200"] });
  });

  it("the Worker tries the next member after 2 s without a response, and aborts the open attempts on success", async () => {
    const { attempts, ...rest } = await run([silent, silent, answers]);
    expect(rest).toMatchObject({ answer: "C", asked: ["A@0", "B@2000", "C@4000"], timers: 0 });
    expect(attempts.map(({ signal }) => signal.aborted)).toEqual([true, true, false]);
  });

  it("with a short timeout, a silent member gets half of the time that the client waits", async () => {
    expect((await run([silent, answers], { timeoutMs: 2000 })).asked).toEqual(["A@0", "B@1250"]);
  });

  it("a member that is silent for a whole timeout is tried last by the next request", async () => {
    expect((await run([silent, answers], { timeoutMs: 300 })).asked).toEqual(["A@0"]);
    expect((await run([silent, answers], { timeoutMs: 300 })).asked).toEqual(["B@0"]);
  });

  it("a silent member is tried after those that responded with an error", async () => {
    await run([silent, stopped, stopped], { timeoutMs: 2000 });
    expect((await run([silent, answers, answers])).asked).toEqual(["B@0"]);
  });

  it("a member that serves after an election comes before the silent one again", async () => {
    expect((await run([silent, delayed(4500, answers), leaderless])).answer).toBe("B");
    expect((await run([silent, answers, answers])).asked).toEqual(["B@0"]);
  });

  it("the Worker uses a slow first attempt's response, and discards the second attempt's", async () => {
    const discard = vi.fn();
    const result = await run([delayed(2500, answers), delayed(1000, answers)], { discard });
    expect(result).toMatchObject({ answer: "A", tookMs: 2500 });
    expect(discard.mock.calls).toEqual([["B"]]);
  });

  it("the Worker cycles through the members until the request times out", async () => {
    const { asked, ...rest } = await run([stopped, stopped, stopped], { timeoutMs: 300 });
    expect(asked).toEqual(["A@0", "B@0", "C@0", "A@200", "B@200", "C@200"]);
    expect(rest).toMatchObject({ answer: "stopped none", tookMs: 300, timers: 0 });
  });

  it.each([
    [404, "no-group"],
    [409, "locks-held"],
    [400, "bad-json"],
    [500, "bad-ttl"],
  ])("the Worker returns %d %s without trying another member", async (status, code) => {
    expect(await run([says(status, code)])).toMatchObject({ answer: `${code} none`, asked: ["A@0"] });
  });

  it("the Worker returns any error that the command itself produced, even while another attempt is pending", async () => {
    const fromLog: Behaviour = async (attempt) => ({
      ...(await says(403, "forbidden")(attempt)),
      time: Date.now(),
    });
    expect(await run([silent, fromLog])).toMatchObject({
      answer: "forbidden none",
      asked: ["A@0", "B@2000"],
    });
  });

  it("the Worker does not fail over on a 503 that the command itself produced", async () => {
    expect((await run([says(503, "sold-out", "unknown", true), answers])).asked).toEqual(["A@0"]);
  });

  it("the Worker stops when the client disconnects, and does not count that as a member failure", async () => {
    const client = new AbortController();
    setTimeout(() => client.abort(), 100);
    const { attempts, ...rest } = await run([silent], { signal: client.signal });
    expect(rest).toMatchObject({ asked: ["A@0"], tookMs: 100, timers: 0 });
    expect(attempts[0]!.signal.aborted).toBe(true);
    expect((await run([answers, answers])).answer).toBe("A");
  });

  it("all attempts of a write share one idempotency key, which expires 10 s after the request's timeout", async () => {
    const { attempts } = await run([stopped, answers], { timeoutMs: 3000 });
    expect(attempts[0]!.call!.until).toBe(Date.now() + 13_000);
    expect(attempts[1]!.call).toBe(attempts[0]!.call);
  });
});

describe("the outcome of a failed request", () => {
  it.each<[string, Behaviour]>([
    ["broke", breaks],
    ["gets no response", silent],
    ["reports an unknown outcome", says(503, "no-leader", "unknown")],
  ])("a failed write has the outcome `unknown` if one attempt %s", async (_, first) => {
    for (const other of [stopped, says(429, "overloaded"), says(500, "bad-configuration")]) {
      failover = createFailover();
      expect((await run([first, other, other])).answer).toMatch(/ unknown$/);
    }
  });

  it("a failed read has the outcome `none` even if attempts broke or got no response", async () => {
    expect((await run([breaks, silent, breaks], { isWrite: false })).answer).toBe("node-unreachable none");
  });
});

describe.each([
  [400, "unknown-command"],
  [401, "unauthorized"],
  [403, "forbidden"],
  [404, "unknown-node"],
  [429, "overloaded"],
  [500, "bad-configuration"],
  [500, "internal"],
  [500, "storage-damaged"],
  [507, "storage-full"],
])("a rejection with status %d and code %s", (status, code) => {
  const refuses = says(status, code);

  it.each([true, false])(
    "the Worker fails over if only one member rejects a request (write: %s)",
    async (isWrite) => {
      expect((await run([refuses, stopped, answers], { isWrite })).answer).toBe("C");
      expect((await run([refuses, stopped, answers], { isWrite })).asked).toEqual(["C@0"]);
    },
  );

  it("the Worker returns a rejection to the client once two members have rejected the request", async () => {
    expect(await run([refuses, refuses])).toMatchObject({ answer: `${code} none`, asked: ["A@0", "B@0"] });
  });

  it("the Worker does not return a rejection while another attempt may still take effect", async () => {
    expect((await run([breaks, refuses, refuses])).answer).toBe("node-unreachable unknown");
    failover = createFailover();
    expect((await run([delayed(5000, answers), refuses, refuses])).answer).toBe("A");
  });
});

describe("a wrong clock", () => {
  /**
   * Simulates a member whose clock is correct. It rejects idempotency keys that have expired or expire too far in the future.
   */
  const dating: Behaviour = async (attempt) => {
    const time = Date.now();
    const leftMs = attempt.call!.until - time;
    const code = leftMs < 0 ? "call-expired" : leftMs > 100_000 ? "call-too-early" : null;
    return { ...(await (code === null ? answers : says(503, code))(attempt)), time };
  };

  it.each([HOUR_MS, -HOUR_MS])(
    "if the Worker's clock is %d ms ahead, a write needs one retry with a new idempotency key",
    async (ms) => {
      for (aheadMs of [ms, 0]) {
        const { attempts, ...rest } = await run([dating]);
        expect(rest).toMatchObject({ answer: "A", asked: ["A@0", "A@0"] });
        expect(attempts[1]!.call!.id).not.toBe(attempts[0]!.call!.id);
        expect(attempts[1]!.call!.until).toBe(Date.now() + 20_000);
        expect((await run([dating])).asked).toEqual(["A@0"]);
      }
    },
  );

  it("the Worker also learns its clock offset from a successful response, separately for each group", async () => {
    aheadMs = 50_000;
    await run([dating]);
    expect((await run([dating])).attempts[0]!.call!.until).toBe(Date.now() + 20_000);
    expect((await run([dating], { name: "other" })).attempts[0]!.call!.until).toBe(Date.now() + 70_000);
  });

  it.each([breaks, silent])(
    "the Worker does not renew an expired idempotency key while an earlier attempt may still take effect (case %#)",
    async (first) => {
      aheadMs = -HOUR_MS;
      const { answer, asked } = await run([first, dating]);
      expect([answer, asked.length]).toEqual(["call-expired unknown", 2]);
      expect((await run([dating, dating])).asked).toEqual(["B@0"]);
    },
  );

  it("the Worker renews an expired idempotency key once a slow earlier attempt has ended without effect", async () => {
    aheadMs = -HOUR_MS;
    const { answer, asked } = await run([delayed(3000, stopped), dating]);
    expect([answer, asked]).toEqual(["B", ["A@0", "B@2000", "B@3000"]]);
  });

  it("the Worker does not renew an expired idempotency key if the member is too old to report its clock", async () => {
    const expired = says(503, "call-expired", "unknown");
    expect(await run([expired])).toMatchObject({ answer: "call-expired unknown", asked: ["A@0"] });
  });

  it("the Worker gives up on a write after five of its idempotency keys were rejected as expired", async () => {
    const never: Behaviour = async (attempt) => ({ ...(await says(503, "call-expired")(attempt)), time: 0 });
    const { answer, asked } = await run([never]);
    expect([answer, asked.length]).toEqual(["call-expired none", 5]);
  });

  it("if a client supplied an expired idempotency key, the Worker returns `call-expired` and does not replace the id", async () => {
    const call = { id: "own", until: Date.now() - 1 };
    expect(await run([dating], { call })).toMatchObject({
      answer: "call-expired none",
      attempts: [{ call }],
    });
    expect((await run([breaks, dating], { call })).answer).toBe("call-expired unknown");
  });

  it.each([HOUR_MS, -HOUR_MS])(
    "a clock jump of %d ms during a request does not change its timeout",
    async (ms) => {
      setTimeout(() => {
        aheadMs = ms;
      }, 50);
      expect((await run([delayed(100, stopped), stopped, stopped])).tookMs).toBeCloseTo(10_000, -3);
    },
  );
});

describe("a lost result", () => {
  const lost = says(500, "result-lost", "unknown", true);

  it("the Worker stops retrying when a member returns `result-lost`", async () => {
    expect(await run([breaks, lost])).toMatchObject({ answer: "result-lost unknown", tookMs: 0 });
  });

  it("if a retry gets `result-lost` but the slower first attempt returns the result, the Worker uses that result", async () => {
    expect(await run([delayed(3000, answers), lost])).toMatchObject({
      answer: "A",
      asked: ["A@0", "B@2000"],
    });
  });
});

describe("a member that has failed", () => {
  it.each([breaks, stopped, silent])(
    "the Worker tries a failed member last for 10 s, without affecting other groups (case %#)",
    async (failure) => {
      await run([failure, answers]);
      vi.advanceTimersByTime(9999);
      expect((await run([answers, answers], { name: "other" })).answer).toBe("A");
      expect((await run([answers, stopped, stopped])).asked).toEqual(["B@0", "C@0", "A@0"]);
      vi.advanceTimersByTime(10_000);
      expect((await run([answers, answers])).answer).toBe("A");
    },
  );

  it("the Worker remembers failed members for the 1,000 most recent groups", async () => {
    const ask = (name: string, atA: Behaviour) =>
      failover.ask({
        name,
        isWrite: true,
        timeoutMs: 1000,
        send: (attempt) => (attempt.member === "A" ? atA : answers)(attempt),
      });
    for (let name = 0; name <= 1000; name++) await ask(String(name), stopped);
    expect([await ask("0", answers), await ask("1", answers)]).toEqual(["A", "B"]);
  });
});

describe("a blocking read", () => {
  const blocking = { isWrite: false, waitMs: 300_000 };

  it("a blocking read does not fail over during its wait time", async () => {
    expect(await run([delayed(300_000, answers)], blocking)).toMatchObject({ answer: "A", asked: ["A@0"] });
  });

  it("a blocking read fails over if there is no response 2 s after its wait time", async () => {
    expect((await run([silent, answers], blocking)).asked).toEqual(["A@0", "B@302000"]);
  });

  it.each([breaks, stopped])(
    "a blocking read fails over to the next member with its remaining wait time (%#)",
    async (failure) => {
      const { answer, attempts } = await run([delayed(100_000, failure), answers], blocking);
      expect([answer, attempts[1]!.waitMs]).toEqual(["B", 200_000]);
    },
  );

  it.each([breaks, stopped, leaderless])(
    "a blocking read fails after 10 s if no member serves it (%#)",
    async (all) => {
      expect((await run([all, all, all], blocking)).tookMs).toBe(10_000);
    },
  );
});
