import { expect } from "vitest";
import { openCopiesSite } from "../../support/edge/copies-site.ts";
import { Isolate } from "../../support/edge/isolate.ts";
import { test } from "../../support/process/sandbox-test.ts";

test("an export undoes a bad migration, as the guide describes", async ({ sandbox }) => {
  const { ask, deploy } = await openCopiesSite(sandbox);
  await deploy();
  await ask("friday/book/3");
  await ask("friday/save");
  await deploy({ migrations: '{ tag: "paid", up: (state) => state.seats.clear() }' });
  expect(await ask("friday/book/1")).toBe(1);
  await deploy();
  expect([await ask("friday/restore"), await ask("friday/save")]).toEqual([
    "program-too-old",
    "program-too-old",
  ]);
  await deploy({ migrations: '{ tag: "paid", up() {} }' });
  expect([await ask("friday/restore"), await ask("friday/count")]).toEqual(["done", 3]);
});

test("an object of 7 MB goes through R2 and back, while its members and the Worker share one isolate", async ({
  sandbox,
  annotate,
}) => {
  const { ask, deploy, inspectorPort } = await openCopiesSite(sandbox);
  await deploy();
  for (let step = 0; step < 10; step++) await ask("friday/book/1000");
  // Local workerd has no memory limit, so sample the heap and the buffers between events.
  using isolate = await Isolate.attach(inspectorPort);
  let isDone = false;
  const results = (async () => [
    await ask("friday/save"),
    await ask("friday/book/1"),
    await ask("friday/restore"),
    await ask("friday/equals"),
    await ask("friday/backUp"),
    await ask("friday/book/1"),
    await ask("friday/goBack"),
  ])().finally(() => {
    isDone = true;
  });
  let peak = 0;
  while (!isDone) {
    peak = Math.max(peak, await isolate.liveMemoryNow());
    await ask("friday/ping");
  }
  await annotate(`peak: ${Math.round(peak / 1e6)} MB`);
  expect(await results).toEqual([
    expect.toSatisfy((bytes) => bytes > 7e6),
    10_001,
    "done",
    true,
    true,
    10_001,
    true,
  ]);
  expect(peak).toBeLessThan(128e6);
  await deploy();
  expect(await ask("friday/equals")).toBe(true);
}, 300_000);
