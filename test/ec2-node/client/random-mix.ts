import { expect } from "vitest";
import { ClientError } from "../../../shared/client/errors.ts";
import { pause } from "../../shared/client/lock/support.ts";
import { randomFrom } from "../../support/random.ts";
import { slowCluster } from "./slow-cluster.ts";

const BURSTS = 6;
const BURST_BYTES = 600_000;
const MAX_REQUESTS_PER_CALL = 1.2;

/**
 * Runs a program with held locks, watches and bursts of calls over a slow link, beside a slow node. Checks that it keeps its
 * locks, that each read gets its own value, and that each write takes effect once, and only if its outcome allows that.
 */
export async function checkMix(seed: number): Promise<void> {
  const random = randomFrom(seed);
  const pick = <Item>(...items: Item[]): Item => items[Math.floor(random() * items.length)]!;
  const setup = {
    ids: pick(["A"], ["A", "B", "C"]),
    megabits: pick(1, 1, 2, 10),
    roundTripMs: pick(1, 20, 100, 100),
    seed,
  };
  const { client, other, finish, faults, nodes, requests, freeze } = await slowCluster(setup);
  const lengths = [10, 1_300, 5_000, 100_000, 500_000];
  const textOf = (length: number): string => "".padEnd(length, `${length},`);
  for (const length of lengths) await finish(other.put(`values/${length}`, textOf(length)));
  const locks = await finish(
    Promise.all(Array.from({ length: pick(1, 10, 100) }, (_, at) => client.lock(`locks/${at}`))),
  );
  const [slowNode, slowMs] = [pick(...nodes), pick(0, 0, 500, 2_500)];
  faults.delayMs = (target, url) => (url === slowNode && target.startsWith("/v1/") ? slowMs : 0);
  const freezesAt = nodes.length > 1 ? pick(-1, -1, 2) : -1;
  requests.length = 0;

  const calls: Promise<unknown>[] = [];
  const outcomes = new Map<string, string>();
  const put = async (key: string, length: number, timeoutMs: number): Promise<void> => {
    // The condition fails if the write is executed twice.
    const written = client.put(key, textOf(length), { cas: 0, timeoutMs });
    outcomes.set(key, await written.then(({ ok }) => (ok ? "applied" : "repeated"), outcomeOf));
  };
  const get = async (_key: string, length: number, timeoutMs: number): Promise<void> => {
    const entry = await client.get(`values/${length}`, { timeoutMs }).catch(outcomeOf);
    expect(
      entry === "none" ? timeoutMs < 300_000 : typeof entry === "object" && entry?.text() === textOf(length),
    ).toBe(true);
  };
  const watch = async (_key: string, length: number): Promise<void> => {
    for await (const { entry } of client.watch(`values/${length}`))
      return expect(entry?.text() === textOf(length)).toBe(true);
  };
  for (let burst = 0; burst < BURSTS; burst++) {
    const [call, length, timeoutMs] = [
      pick(put, put, get, watch),
      pick(...lengths),
      pick(2_000, 300_000, 300_000),
    ];
    const count = Math.ceil((random() * BURST_BYTES) / (length + 1_000));
    for (let at = 0; at < count; at++) calls.push(call(`puts/${burst}/${at}`, length, timeoutMs));
    await finish(pause(random() * 3_000));
    if (burst === freezesAt) freeze(pick(...nodes));
  }
  await finish(Promise.all(calls).then(() => pause(10_000)));

  const about = `seed ${seed}: ${JSON.stringify({ ...setup, slowMs, freezesAt })}`;
  expect(locks.filter(({ lost }) => lost.aborted).length, about).toBe(0);
  const stored = new Set(await finish(other.keys("puts/")));
  for (const [key, outcome] of outcomes)
    if (outcome !== "unknown") expect(outcome, `${key}, ${about}`).toBe(stored.has(key) ? "applied" : "none");
  const own = requests.filter(({ target }) => /^\/v1\/kv(\?|\/values)/.test(target));
  if (freezesAt < 0) expect(own.length / calls.length, about).toBeLessThanOrEqual(MAX_REQUESTS_PER_CALL);
}

function outcomeOf(error: unknown): string {
  if (error instanceof ClientError) return error.outcome;
  throw error;
}
