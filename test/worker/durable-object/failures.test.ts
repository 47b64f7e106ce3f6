import { abortAllDurableObjects, runDurableObjectAlarm, runInDurableObject } from "cloudflare:test";
import { describe, expect, it, vi } from "vitest";
import { RaftLiteError } from "../../../shared/errors.ts";
import {
  FIRST_BACKOFF_MS,
  FORGET_FAILURES_MS,
  MAX_BACKOFF_MS,
  SHORT_BACKOFF_MS,
  STABLE_AFTER_MS,
} from "../../../worker/config/defaults.ts";
import { Failures } from "../../../worker/durable-object/failures.ts";
import { until } from "../../support/until.ts";
import { ORIGIN, testEnv } from "../support/cluster.ts";
import { faultsOf } from "../support/faulty-object.ts";

const why = new RaftLiteError("failed", "it failed", { status: 503 });

describe("a node that has failed", () => {
  it("a failed node's backoff doubles with each failure, up to a limit", () => {
    const failures = new Failures();
    let now = 1_000_000;
    for (let backoff = FIRST_BACKOFF_MS; backoff < MAX_BACKOFF_MS; backoff *= 2) {
      expect(failures.record("A", why, now)).toBe(backoff);
      expect(failures.refusal("A", now + backoff - 1)).toBe(why);
      expect(failures.refusal("A", now + backoff)).toBeNull();
      now += backoff;
    }
    for (let time = 0; time < 3; time++) expect(failures.record("A", why, now)).toBe(MAX_BACKOFF_MS);
    expect(failures.refusal("B", now)).toBeNull();
  });

  it("the backoff resets after a long time without failure, or on an explicit start", () => {
    const failures = new Failures();
    failures.record("A", why, 0);
    expect(failures.record("A", why, FORGET_FAILURES_MS - 1)).toBe(2 * FIRST_BACKOFF_MS);
    expect(failures.record("A", why, 2 * FORGET_FAILURES_MS)).toBe(FIRST_BACKOFF_MS);
    failures.forget("A");
    expect(failures.refusal("A", 2 * FORGET_FAILURES_MS)).toBeNull();
    expect(failures.record("A", why, 2 * FORGET_FAILURES_MS)).toBe(FIRST_BACKOFF_MS);
  });

  it("setting the clock back by an hour does not extend a backoff", () => {
    const failures = new Failures();
    failures.record("A", why, 3_600_000);
    expect(failures.refusal("A", 0)).toBeNull();
  });

  it.each(["opening", "running"] as const)(
    "the first unexplained crash while %s causes no backoff",
    (state) => {
      const failures = new Failures();
      let now = 1_000_000;
      expect(failures.recordRestart("A", why, now)).toBeNull();
      failures[state]("A", now);
      expect(failures.recordRestart("A", why, now)).toBeNull();
      expect(failures.refusal("A", now)).toBeNull();
      for (const backoff of [2 * FIRST_BACKOFF_MS, 4 * FIRST_BACKOFF_MS]) {
        failures[state]("A", now);
        expect(failures.recordRestart("A", why, ++now)).toBe(backoff);
        // Another restart during the backoff does not count as a further failure.
        expect(failures.recordRestart("A", why, now)).toBeNull();
        expect(failures.refusal("A", now + backoff - 1)).toBe(why);
        now += backoff;
        expect(failures.refusal("A", now)).toBeNull();
      }
    },
  );

  it("the backoff after unexplained crashes stays within the given limit", () => {
    const failures = new Failures();
    const backoffs = Array.from({ length: 5 }, (_, now) => {
      failures.running("A", now);
      return failures.recordRestart("A", why, now, SHORT_BACKOFF_MS);
    });
    expect(backoffs).toEqual([null, ...Array(4).fill(SHORT_BACKOFF_MS)]);
    expect(failures.refusal("A", 4 + SHORT_BACKOFF_MS - 1)).toBe(why);
    expect(failures.refusal("A", 4 + SHORT_BACKOFF_MS)).toBeNull();
  });

  it("a restart after a period of stable running does not count as a failure", () => {
    const failures = new Failures();
    for (let now = 0, time = 0; time < 5; time++) {
      failures.running("A", now);
      now += STABLE_AFTER_MS;
      expect(failures.recordRestart("A", why, now)).toBeNull();
      expect(failures.refusal("A", now)).toBeNull();
    }
  });
});

interface Answer {
  readonly status: number;
  readonly code: unknown;
  readonly outcome: unknown;
}

async function ask(name: string, path: string, init?: RequestInit): Promise<Answer> {
  const reply = await testEnv.FAULTY.getByName(name).fetch(`${ORIGIN}${path}`, init);
  const text = await reply.text();
  const { code, outcome } = reply.status < 400 ? ({} as Record<string, unknown>) : JSON.parse(text);
  return { status: reply.status, code, outcome };
}

const put = (name: string) => ask(name, "/v1/kv/x", { method: "PUT", body: "1" });
const chaos = (name: string, what: string) => ask(name, `/chaos/${what}`, { method: "POST" });
const answers = (name: string) =>
  until(`${name} takes writes`, async () => ((await put(name)).status === 200 ? true : undefined));

/**
 * Writes until the Durable Object rejects a write because it is backing off. One attempt is not enough, because a write may
 * arrive just as a backoff ends and be lost in the next crash.
 */
const refusal = (name: string) =>
  until(`${name} backs off`, async () => {
    const answer = await put(name);
    return answer.outcome === "none" ? answer : undefined;
  });

/** Keeps sending requests for `ms`, like peers and clients that are unaware of the failure. Returns their number. */
async function hammer(name: string, ms: number): Promise<number> {
  let calls = 0;
  for (const end = Date.now() + ms; Date.now() < end; calls++) await put(name).catch(() => undefined);
  return calls;
}

describe("a Durable Object", () => {
  it("a Durable Object that failed to open retries when its alarm fires", async () => {
    const faults = faultsOf("alone");
    faults.failing = /CREATE TABLE/;
    expect((await put("alone")).code).toBe("failed");
    faults.failing = null;
    const stub = testEnv.FAULTY.getByName("alone");
    await until("the alarm has opened it", async () => {
      expect(await runDurableObjectAlarm(stub)).toBe(true);
      return faults.openings === 2 ? true : undefined;
    });
    expect((await ask("alone", "/status")).status).toBe(200);
  });

  it.concurrent("a Durable Object that failed to open retries on the first request after its backoff", async () => {
    const faults = faultsOf("unreadable");
    faults.failing = /SELECT.*FROM hard_state|CREATE TABLE/s;
    expect(await put("unreadable")).toEqual({ status: 503, code: "failed", outcome: "none" });
    const calls = await hammer("unreadable", 2.5 * FIRST_BACKOFF_MS);
    expect(calls).toBeGreaterThan(10);
    // The node tries to open immediately, after the first backoff, and possibly after a second backoff of twice the length.
    expect(faults.openings).toBeGreaterThanOrEqual(2);
    expect(faults.openings).toBeLessThanOrEqual(3);
    faults.failing = null;
    await answers("unreadable");
  });

  it("a read that fails for a passing reason is not called damage, and the node returns", async () => {
    using logged = vi.spyOn(console, "error");
    await answers("short");
    await abortAllDurableObjects();
    const faults = faultsOf("short");
    faults.failing = /SELECT.*FROM hard_state/s;
    expect(await put("short")).toEqual({ status: 503, code: "failed", outcome: "none" });
    const lines = logged.mock.calls.join("\n");
    expect(lines).toMatch(/\[Node short\].*temporarily unavailable.*SQLITE_FULL/);
    expect(lines).not.toMatch(/damage|replace/);
    faults.failing = null;
    await answers("short");
  });

  it.concurrent("a Durable Object that cannot write aborts, and backs off instead of crash-looping", async () => {
    const faults = faultsOf("full");
    await answers("full");
    expect(faults.openings).toBe(1);
    faults.failing = /INTO entries/;
    const calls = await hammer("full", 2.5 * FIRST_BACKOFF_MS);
    expect(calls).toBeGreaterThan(10);
    expect(faults.openings).toBeLessThanOrEqual(3);
    expect(await refusal("full")).toMatchObject({
      code: "failed",
      outcome: "none",
    });
    faults.failing = null;
    await answers("full");
  });

  it.concurrent("a Durable Object that is silently killed while opening backs off instead of crash-looping", async () => {
    const faults = faultsOf("killed");
    faults.isKilledBySync = true;
    const calls = await hammer("killed", 2.5 * FIRST_BACKOFF_MS);
    expect(calls).toBeGreaterThan(10);
    // The node opens once, again at once because the first crash causes no backoff, and then after twice the shortest
    // backoff.
    expect(faults.openings).toBeGreaterThanOrEqual(2);
    expect(faults.openings).toBeLessThanOrEqual(3);
    expect(await refusal("killed")).toMatchObject({ code: "failed", outcome: "none" });
    faults.isKilledBySync = false;
    await answers("killed");
  });

  it.concurrent("a silently killed Durable Object with little data backs off only briefly", async () => {
    const faults = faultsOf("small");
    const logged = vi.spyOn(console, "error");
    const backoffs = () =>
      logged.mock.calls.flatMap(([line]) => /^\[Node small\].*next attempt in (\d+) s/.exec(line)?.[1] ?? []);
    faults.isKilledBySync = true;
    await until("it has backed off twice", async () => {
      await put("small");
      return backoffs().length >= 2 ? true : undefined;
    });
    faults.isKilledBySync = false;
    expect(backoffs().map((seconds) => 1000 * Number(seconds))).toEqual([SHORT_BACKOFF_MS, SHORT_BACKOFF_MS]);
    logged.mockRestore();
  });

  it.concurrent("a Durable Object that is slow to open responds with 503 opening, and can be stopped meanwhile", async () => {
    const faults = faultsOf("slow");
    const syncing = Promise.withResolvers<void>();
    faults.syncing = syncing.promise;
    expect(await put("slow")).toEqual({ status: 503, code: "opening", outcome: "none" });
    const stub = testEnv.FAULTY.getByName("slow");
    expect(await runInDurableObject(stub, (object) => object.exchange("{}"))).toBeNull();
    // Do not await the stop yet, because its response also waits for a sync.
    const stopping = chaos("slow", "stop");
    await until("it is stopped", async () => ((await put("slow")).code === "stopped" ? true : undefined));
    syncing.resolve();
    expect((await stopping).status).toBe(200);
    for (let turn = 0; turn < 20; turn++) {
      expect((await put("slow")).code).toBe("stopped");
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
    expect((await chaos("slow", "start")).status).toBe(200);
    await answers("slow");
  });

  it("chaos/start ends a Durable Object's backoff immediately", async () => {
    const faults = faultsOf("urgent");
    faults.failing = /CREATE TABLE/;
    expect((await put("urgent")).code).toBe("failed");
    expect((await put("urgent")).code).toBe("failed");
    expect(faults.openings).toBe(1);
    faults.failing = null;
    expect((await chaos("urgent", "start")).status).toBe(200);
    expect((await ask("urgent", "/status")).status).toBe(200);
  });

  it("a Durable Object that was active does not restart quiesced, even if its alarm fires during startup", async () => {
    const stub = () => testEnv.FAULTY.getByName("rung");
    // Write twice, because the node stores its cluster id with the second write.
    await answers("rung");
    await answers("rung");
    await runInDurableObject(stub(), (_, { storage }) => storage.setAlarm(Date.now() + 300));
    const faults = faultsOf("rung");
    const syncing = Promise.withResolvers<void>();
    const { openings } = faults;
    await abortAllDurableObjects();
    faults.syncing = syncing.promise;
    await until("its alarm opens it", async () => (faults.openings > openings ? true : undefined));
    // Wait for the `opening` error. By then events are no longer blocked, so the alarm has fired before the node was open.
    await until("it says so", async () => ((await put("rung")).code === "opening" ? true : undefined));
    faults.syncing = null;
    syncing.resolve();
    await until("it leads", async () => {
      const reply = await stub().fetch(`${ORIGIN}/status`);
      return (JSON.parse(await reply.text()) as { state?: string }).state === "Leader" ? true : undefined;
    });
  });
});
