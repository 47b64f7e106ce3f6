import { reset } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, test, vi } from "vitest";
import { backUp, restoreAll, shows } from "../src/backed-up-shows.ts";

const MINUTE = 60_000;
const NAMES = ["friday", "saturday", "späť/2"];

afterEach(async () => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  await reset();
});

const keys = async () => (await env.COPIES.list()).objects.map(({ key }) => key);
const held = (name) => shows.getByName(name).held();

async function after(minutes, ...names) {
  vi.setSystemTime(Date.now() + minutes * MINUTE);
  for (const name of names) await shows.runAlarm(name);
}

/** Holds a seat five minutes before the group's backup is due, so that the hold outlasts the backup. */
async function holdBeforeBackup(...names) {
  for (const name of names) await shows.getByName(name).hold("expires");
  await after(55, ...names);
  for (const name of names) await shows.getByName(name).hold(`seat of ${name}`);
}

test("three groups are restored from the list", async () => {
  await holdBeforeBackup(...NAMES);
  expect(await keys()).toEqual([]);
  await after(5, ...NAMES);
  expect(await keys()).toHaveLength(3);
  await after(1);
  const disaster = new Date();
  for (const name of NAMES) await shows.delete(name);
  await shows.getByName("friday").hold("after the disaster");
  await backUp("friday");
  const list = env.COPIES.list.bind(env.COPIES);
  vi.spyOn(env.COPIES, "list").mockImplementation((options) => list({ ...options, limit: 2 }));
  await restoreAll(disaster);
  for (const name of NAMES) expect(await held(name)).toEqual([`seat of ${name}`]);
});
