import { reset } from "cloudflare:test";
import { exports } from "cloudflare:workers";
import { connect, watch } from "raft-lite/client";
import { afterEach, expect, test, vi } from "vitest";
import type { show } from "../src/show.ts";
import { HOLD_MS, migrations } from "../src/show.ts";
import { shows } from "../src/shows.ts";

afterEach(async () => {
  vi.useRealTimers();
  await reset();
});

const ask = (path: string, init?: RequestInit) => exports.default.fetch(`https://seats.test${path}`, init);
const seatsOf = async (name: string) => (await ask(`/shows/${name}`)).json();
const book = (seat: string, who: string) =>
  ask("/shows/friday", { method: "POST", body: JSON.stringify({ seat, who }) });
const hold = (seat: string, who: string) =>
  ask("/shows/friday/hold", { method: "POST", body: JSON.stringify({ seat, who }) });
const bookedBy = (who: string | undefined) => ({ who, until: null });

test("a booking holds for its own show", async () => {
  expect(await (await book("1A", "ann")).json()).toEqual({ booked: 1 });
  expect(await seatsOf("friday")).toEqual({ "1A": bookedBy("ann") });
  expect(await seatsOf("saturday")).toEqual({});
});

test("of several bookings of one seat, one succeeds", async () => {
  const people = ["ann", "bob", "cy"];
  const statuses = await Promise.all(people.map(async (who) => (await book("1A", who)).status));
  expect(statuses.toSorted()).toEqual([200, 409, 409]);
  expect(await seatsOf("friday")).toEqual({ "1A": bookedBy(people[statuses.indexOf(200)]) });
});

test("wrong bookings and unknown shows are refused", async () => {
  expect((await book("9Z", "ann")).status).toBe(400);
  expect((await book("1A", " ")).status).toBe(400);
  expect((await ask("/shows/friday", { method: "POST", body: "{" })).status).toBe(400);
  expect((await ask("/shows/monday")).status).toBe(404);
});

test("only its holder can book a held seat, and a hold is not prolonged", async () => {
  await hold("1A", "ann");
  expect((await hold("1A", "ann")).status).toBe(409);
  expect((await book("1A", "bob")).status).toBe(409);
  expect((await book("1A", "ann")).status).toBe(200);
});

test("the alarm ends a hold, and leaves a booking", async () => {
  await hold("1A", "ann");
  await book("1B", "bob");
  await shows.runAlarm("friday");
  expect(await seatsOf("friday")).toHaveProperty("1A");
  vi.setSystemTime(Date.now() + HOLD_MS);
  await shows.runAlarm("friday");
  expect(await seatsOf("friday")).toEqual({ "1B": bookedBy("bob") });
});

test("a visitor can book and watch, and can call only what is listed", async () => {
  const open = (name: string) =>
    connect<typeof show>({
      nodes: [`https://seats.test/g/${name}`],
      fetch: (request) => exports.default.fetch(request),
    });
  const friday = open("friday");
  const seats = watch(friday, "seats");
  expect((await seats.next()).value).toEqual({});
  await friday.book({ seat: "1A", who: "ann" });
  expect((await seats.next()).value).toEqual({ "1A": bookedBy("ann") });
  await seats.return();
  await expect(friday.expire()).rejects.toMatchObject({ status: 403 });
  await expect(open("monday").seats()).rejects.toMatchObject({ status: 403 });
});

test("the migrations keep the bookings of the first version", () => {
  const state = { seats: new Map([["1A", "ann"]]) };
  for (const { up } of migrations) up(state);
  expect(state).toEqual({ seats: new Map([["1A", bookedBy("ann")]]) });
});

test("only an admin may use the other routes of a group", async () => {
  await book("1A", "ann");
  const remove = (token: string) =>
    ask("/g/friday", { method: "DELETE", headers: { authorization: `Bearer ${token}` } });
  for (const path of ["/g/friday/status", "/g/friday/v1/backup", "/g/friday/v1/changes"])
    expect((await ask(path)).status).toBe(403);
  expect((await remove("wrong-toke")).status).toBe(403);
  expect((await remove("test-token")).status).toBe(200);
  expect(await seatsOf("friday")).toEqual({});
});
