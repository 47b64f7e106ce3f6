import { expect, test } from "vitest";
import { idle, loaded, silent } from "../../sim/steady/conditions.ts";
import { runSteady } from "../../sim/steady/steady-run.ts";

test.each([3, 5])("a cluster of %i nodes under load holds no election after the first", async (nodes) => {
  const report = await runSteady(1, nodes, loaded(100), 10_000);
  expect(report).toMatchObject({ laterElections: 0, laterPreVotes: 0, term: 1, failed: 0 });
  expect(report.answered).toBeGreaterThan(900);
  expect(report.messages).toBeGreaterThan(2000);
  expect(report.virtualMs).toBeGreaterThan(10_000);
});

test.each([1, 3, 5])(
  "a cluster of %i nodes sends no message for an idle hour once it is quiesced",
  async (nodes) => {
    const report = await runSteady(1, nodes, silent, 3_600_000);
    expect(report).toMatchObject({ laterElections: 0, laterPreVotes: 0, term: 1 });
    expect(report.virtualMs).toBeGreaterThan(3_600_000);
    expect(report.lastExchangeMs).toBeLessThan(report.firstLeaderMs + silent.quiesceAfterMs + 1000);
  },
);

test("pauses longer than the election timeout cause new elections", async () => {
  const pauses = { meanGapMs: 5000, lengthMs: [1500, 2500] } as const;
  const { laterElections, term } = await runSteady(1, 3, { ...idle, pauses }, 60_000);
  expect(laterElections).toBeGreaterThan(0);
  expect(term).toBeGreaterThan(1);
});

test("a steady-state run is deterministic for its seed", async () => {
  const [first, second, other] = [
    await runSteady(3, 3, loaded(50), 2000),
    await runSteady(3, 3, loaded(50), 2000),
    await runSteady(4, 3, loaded(50), 2000),
  ];
  expect(second).toEqual(first);
  expect(other).not.toEqual(first);
});
