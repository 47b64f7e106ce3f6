import { expect, test } from "vitest";
import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";
import type { LogEntry } from "../../shared/storage/entry.ts";
import type { DurableStorage } from "../../shared/storage/port.ts";
import type { Clients, Operation } from "../../sim/checkers/history.ts";
import { runScenario, runSeed } from "../../sim/run-seed.ts";
import { simulate } from "../../sim/simulate.ts";

async function traced(seed: number): Promise<string> {
  const lines: string[] = [];
  const result = await runSeed(seed, { trace: (line) => lines.push(line) });
  return `${lines.join("\n")}\n${JSON.stringify(result)}`;
}

test("the same seed gives an identical trace, and another seed gives a different trace", async () => {
  const first = await traced(11);
  expect(first.length).toBeGreaterThan(100_000);
  expect(await traced(11)).toBe(first);
  expect(await traced(12)).not.toBe(first);
});

test("tracing a run does not change it", async () => {
  const watched = await runSeed(21, { trace: () => {} });
  expect(await runSeed(21)).toEqual(watched);
});

test("every run has at least 3,000 events and 500 answered operations", async () => {
  for (const seed of [1, 2, 3]) {
    const { events, counts, failure } = await runSeed(seed);
    const times = new Map(counts);
    expect(failure).toBeNull();
    expect(events).toBeGreaterThanOrEqual(3000);
    expect((times.get("commands ok") ?? 0) + (times.get("reads ok") ?? 0)).toBeGreaterThanOrEqual(500);
  }
});

test("a simulation of Durable Objects covers evictions, replaced instances and alarms, deterministically", async () => {
  const result = await runSeed(4, { objects: true });
  expect(result.failure).toBeNull();
  const events = ["resumed terms", "replaced instances", "alarms", "caught up by an alarm", "gave up"];
  expect(result.counts.map(([what]) => what)).toEqual(
    expect.arrayContaining(events.map((event) => `objects: ${event}`)),
  );
  expect(await runSeed(4, { objects: true })).toEqual(result);
});

test.each([0, 1, 3])("quiesced Durable Objects reclaim the space of deleted data: seed %i", async (seed) => {
  expect((await runScenario("space", seed, { objects: true })).failure).toBeNull();
});

/** A custom state machine that sums numbers. Each subclass adds one bug. */
class Counter implements StateMachine {
  total = 0;
  #storage!: DurableStorage;

  open(storage: DurableStorage): void {
    this.#storage = storage;
    storage.sql.exec("CREATE TABLE IF NOT EXISTS total (id INTEGER PRIMARY KEY, value INTEGER NOT NULL)");
    this.total = storage.sql.exec<{ value: number }>("SELECT value FROM total").toArray()[0]?.value ?? 0;
  }

  apply({ data }: LogEntry): number {
    this.total += data.bytes[0] ?? 0;
    return this.total;
  }

  flush(): void {
    this.#storage.sql.exec("INSERT OR REPLACE INTO total (id, value) VALUES (1, ?)", this.total);
  }

  describe(_schema: number, bytes: Uint8Array): string {
    return `ADD ${bytes[0]}`;
  }
}

class Adders implements Clients<Counter, Operation<Counter>> {
  readonly count = 3;
  #last = 0;

  next(): Operation<Counter> {
    const number = 1 + (this.#last++ % 9);
    if (number === 5) return { type: "read", name: "READ", read: ({ total }) => total };
    return { type: "command", name: `ADD ${number}`, schema: 7, bytes: Uint8Array.of(number) };
  }

  judge(): string | null {
    return null;
  }

  dump({ total }: Counter): string {
    return String(total);
  }
}

async function violationOf(
  create: () => Counter,
  seeds: readonly number[],
  faultRate = 1,
): Promise<string | undefined> {
  for (const seed of seeds) {
    const { violation } = await simulate(create, new Adders(), { seed, faultRate });
    if (violation !== null) return violation.invariant;
  }
  return undefined;
}

test("a custom state machine passes the simulation", async () => {
  expect(await violationOf(() => new Counter(), [1, 2, 3, 4])).toBeUndefined();
});

test("a non-deterministic state machine violates `state-machine-safety`", async () => {
  let made = 0;
  class Moody extends Counter {
    readonly #mood = made++;

    override apply(entry: LogEntry): number {
      return super.apply(entry) + (this.#mood % 2);
    }
  }
  expect(await violationOf(() => new Moody(), [3])).toBe("state-machine-safety");
});

test("a state machine that does not flush its state violates `state-machine-safety`", async () => {
  class Forgetful extends Counter {
    override flush(): void {}
  }
  // Lower the fault rate, because at the full rate many clusters commit nothing before their last crash.
  expect(await violationOf(() => new Forgetful(), [1, 2, 3, 4, 5], 0.3)).toBe("state-machine-safety");
});

test("a state machine that throws violates `node-does-not-fail`", async () => {
  class Fragile extends Counter {
    override apply(entry: LogEntry): number {
      if (entry.index > 50) throw new RangeError("too much");
      return super.apply(entry);
    }
  }
  expect(await violationOf(() => new Fragile(), [3])).toBe("node-does-not-fail");
});

test("a history that the clients' checker rejects is reported as a linearizability violation", async () => {
  class Strict extends Adders {
    override judge(): string {
      return "no order explains it";
    }
  }
  const { violation } = await simulate(() => new Counter(), new Strict(), { seed: 3 });
  expect(violation).toMatchObject({ invariant: "linearizability" });
  expect(violation?.message).toContain("no order explains it");
});

test.each([-1, 1.5, 2 ** 31, Number.NaN, "7" as unknown as number])(
  "`simulate` rejects the seed %s",
  async (seed) => {
    await expect(simulate(() => new Counter(), new Adders(), { seed })).rejects.toMatchObject({
      code: "bad-seed",
    });
  },
);

test("a disk that stays full until fault injection ends is not a liveness violation", async () => {
  expect((await runSeed(3500, { objects: false })).failure).toBeNull();
});

test("an unknown option is rejected", async () => {
  await expect(
    simulate(() => new Counter(), new Adders(), { seed: 1, faultrate: 2 } as never),
  ).rejects.toThrow("use faultRate");
});
