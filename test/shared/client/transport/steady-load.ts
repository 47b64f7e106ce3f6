import { expect, vi } from "vitest";
import { createCaller } from "../../../../shared/client/caller.ts";
import { Deadline } from "../../../../shared/client/deadline.ts";
import type { ClientCall } from "../../../../shared/client/transport/call.ts";
import type { ClientTransport } from "../../../../shared/client/transport/exchange.ts";
import { perform } from "../../../../shared/client/transport/perform.ts";
import { randomFrom } from "../../../support/random.ts";
import { A } from "../support.ts";

/** A steady load on one node that has an outage, under fake timers. */

const TICK_MS = 10;
const REPLY = { status: 200, headers: new Headers(), body: new Uint8Array() };

function drawScenario(seed: number) {
  const random = randomFrom(seed);
  const between = (low: number, high: number) => Math.round(low * (high / low) ** random());
  const pick = <Item>(...items: Item[]) => items[Math.floor(random() * items.length)]!;
  const roundTripMs = pick(between(1, 100), between(100, 400), between(100, 400));
  const callsPerTick = between(4, 30);
  return {
    callsPerTick,
    /** The time that the node needs for one request, even one that the client has given up. */
    serviceMs: pick(0, TICK_MS / callsPerTick / 4, TICK_MS / callsPerTick / 1.5),
    roundTripBeforeMs: pick(roundTripMs, roundTripMs, 1),
    roundTripMs,
    /** The share of requests that take only a millisecond, as do reads of cached keys beside slow scans. */
    fastShare: pick(0, 0, 0.5),
    connectMs: pick(0, 1, 2) * roundTripMs,
    timeoutMs: Math.max(between(300, 2_000), between(4, 8) * roundTripMs),
    hasSignal: pick(false, true),
    method: pick("GET" as const, "PUT" as const),
    outage: pick("vanish" as const, "refuse" as const, "freeze" as const, "crawl" as const),
    outageFromMs: pick(0, between(100, 1_000)),
    outageMs: between(200, 4_000),
  };
}

type Scenario = ReturnType<typeof drawScenario>;

function transportOf(scenario: Scenario, now: () => number): ClientTransport {
  const { outage, outageFromMs, outageMs, serviceMs, connectMs } = scenario;
  const backAt = outageFromMs + outageMs;
  let idleConnections = 0;
  let freeAt = 0;
  const random = randomFrom(1);
  return async (_url, _request, deadline, onProgress) => {
    const isDown = now() >= outageFromMs && now() < backAt;
    if (isDown && outage === "vanish") return await deadline.whenOver();
    const usualMs = now() < outageFromMs ? scenario.roundTripBeforeMs : scenario.roundTripMs;
    const roundTripMs = random() < scenario.fastShare ? 1 : usualMs;
    const isRefused = isDown && outage === "refuse";
    const setupMs = idleConnections > 0 ? 0 : connectMs;
    idleConnections = isRefused ? 0 : Math.max(0, idleConnections - 1);
    // A slow link or node serves half of the load.
    if (isDown && outage === "crawl")
      freeAt = Math.max(freeAt, now()) + (2 * TICK_MS) / scenario.callsPerTick;
    else if (!isRefused) freeAt = Math.max(freeAt, isDown ? backAt : now()) + serviceMs;
    const latencyMs = roundTripMs + (isRefused ? 0 : setupMs + freeAt - now());
    await new Deadline(Math.ceil(latencyMs), deadline).whenOver();
    if (deadline.reason !== null) return undefined;
    if (isRefused) return { type: "unsent", cause: new Error("ECONNREFUSED") };
    idleConnections++;
    onProgress(REPLY);
    return { type: "reply", reply: REPLY };
  };
}

/** Returns the number of failures among the calls that begin two to three timeouts after the outage. */
async function lateFailures(scenario: Scenario, isQueued: boolean): Promise<number> {
  const { timeoutMs, hasSignal, method } = scenario;
  const startedAt = performance.now();
  const now = () => performance.now() - startedAt;
  const caller = createCaller({ nodes: [A], ...(!hasSignal && { timeoutMs }) }, transportOf(scenario, now));
  const call: ClientCall<true> = {
    message: { method, target: "/key" },
    safety: method === "GET" ? "read" : "write",
    ask: "leader",
    isUrgent: !isQueued,
    read: () => ({ value: true }),
  };
  const recoveredAt = scenario.outageFromMs + scenario.outageMs + 2 * timeoutMs;
  let failures = 0;
  while (now() < recoveredAt + timeoutMs) {
    const counts = now() >= recoveredAt;
    for (let calls = 0; calls < scenario.callsPerTick; calls++)
      perform(caller, call, hasSignal ? new Deadline(timeoutMs).signal : undefined).catch(() => {
        if (counts) failures++;
      });
    await vi.advanceTimersByTimeAsync(TICK_MS);
  }
  await vi.advanceTimersByTimeAsync(2 * timeoutMs);
  return failures;
}

/** Checks that the client recovers from the seed's outage if a client without a queue does. Returns whether that one does. */
export async function checkRecovery(seed: number): Promise<boolean> {
  const scenario = drawScenario(seed);
  if ((await lateFailures(scenario, false)) > 0) return false;
  expect(await lateFailures(scenario, true), `seed ${seed}: ${JSON.stringify(scenario)}`).toBe(0);
  return true;
}
