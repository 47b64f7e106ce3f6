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
const bearer = (token: string) => ({ authorization: `Bearer ${token}` });
const signIn = (name: string, password = `${name}-password`, headers = {}) =>
  ask("/sign-in", {
    method: "POST",
    headers,
    body: new URLSearchParams({ name, password }),
    redirect: "manual",
  });
const askToken = (cookie: string) => ask("/token", { method: "POST", headers: { cookie } });

async function tokenOf(who: string): Promise<string> {
  const [cookie] = (await signIn(who)).headers.get("set-cookie")!.split(";");
  return (await (await askToken(cookie!)).json<{ token: string }>()).token;
}

const post = async (path: string, who: string, body: string) =>
  ask(path, { method: "POST", headers: bearer(await tokenOf(who)), body });
const book = (seat: string, who: string) => post("/shows/friday", who, JSON.stringify({ seat }));
const hold = (seat: string, who: string) => post("/shows/friday/hold", who, JSON.stringify({ seat }));
const holderOf = (seat: string) => shows.getByName("friday").holder(seat);

const open = (name: string, token?: string) =>
  connect<typeof show>({
    nodes: [`https://seats.test/g/${name}`],
    fetch: (request) => exports.default.fetch(request),
    ...(token !== undefined && { token }),
  });
const FORBIDDEN = { status: 403 };

test("a booking holds for its own show", async () => {
  expect(await (await book("1A", "ann")).json()).toEqual({ booked: 1 });
  expect(await seatsOf("friday")).toEqual({ "1A": "booked" });
  expect(await seatsOf("saturday")).toEqual({});
});

test("of several bookings of one seat, one succeeds", async () => {
  const people = ["ann", "bob", "cy"];
  const statuses = await Promise.all(people.map(async (who) => (await book("1A", who)).status));
  expect(statuses.toSorted()).toEqual([200, 409, 409]);
  expect(await holderOf("1A")).toBe(people[statuses.indexOf(200)]);
});

test("wrong bookings and unknown shows are refused", async () => {
  expect((await book("9Z", "ann")).status).toBe(400);
  expect((await post("/shows/friday", "ann", "{")).status).toBe(400);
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
  expect(await seatsOf("friday")).toEqual({ "1B": "booked" });
});

test("a user books and watches their own seats, and can call only what is listed", async () => {
  const token = await tokenOf("ann");
  const friday = open("friday", token);
  await book("1B", "bob");
  const mine = watch(friday, "mine", { who: "ann" });
  expect((await mine.next()).value).toEqual({});
  await friday.book({ seat: "1A", who: "ann" });
  expect((await mine.next()).value).toEqual({ "1A": "booked" });
  await mine.return();
  await expect(friday.expire()).rejects.toMatchObject(FORBIDDEN);
  await expect(friday.holder("1B")).rejects.toMatchObject(FORBIDDEN);
  await expect(open("monday", token).seats()).rejects.toMatchObject(FORBIDDEN);
});

test("a user cannot act as another", async () => {
  const friday = open("friday", await tokenOf("ann"));
  await expect(friday.book({ seat: "1A", who: "bob" })).rejects.toMatchObject(FORBIDDEN);
  await expect(watch(friday, "mine", { who: "bob" }).next()).rejects.toMatchObject(FORBIDDEN);
  await post("/shows/friday", "ann", '{"seat":"1A","who":"bob"}');
  expect(await holderOf("1A")).toBe("ann");
});

test("without a valid token, a visitor sees only which seats are taken", async () => {
  const token = await tokenOf("ann");
  await book("1A", "ann");
  expect(await open("friday").seats()).toEqual({ "1A": "booked" });
  await expect(open("friday").mine({} as never)).rejects.toMatchObject(FORBIDDEN);
  await expect(open("friday", token.replace("ann", "bob")).mine({ who: "bob" })).rejects.toMatchObject(
    FORBIDDEN,
  );
  expect((await ask("/shows/friday", { method: "POST", body: '{"seat":"1B"}' })).status).toBe(401);
  vi.setSystemTime(Date.now() + 300_000);
  await expect(open("friday", token).mine({ who: "ann" })).rejects.toMatchObject(FORBIDDEN);
});

test("a session needs the password and the Worker's own page, and a token is no session", async () => {
  expect((await signIn("ann", "bob-password")).status).toBe(401);
  expect((await signIn("ann", "ann-password", { origin: "https://other.test" })).status).toBe(403);
  expect((await askToken(`session=${await tokenOf("ann")}`)).status).toBe(401);
});

test("the migrations keep the bookings of the first version", () => {
  const state = { seats: new Map([["1A", "ann"]]) };
  for (const { up } of migrations) up(state);
  expect(state).toEqual({ seats: new Map([["1A", { who: "ann", until: null }]]) });
});

test("only an admin may use the other routes of a group", async () => {
  await book("1A", "ann");
  const remove = (token: string) => ask("/g/friday", { method: "DELETE", headers: bearer(token) });
  for (const path of ["/g/friday/status", "/g/friday/v1/backup", "/g/friday/v1/changes"])
    expect((await ask(path)).status).toBe(403);
  expect((await remove("wrong-toke")).status).toBe(403);
  expect((await remove(await tokenOf("ann"))).status).toBe(403);
  expect((await remove("test-token")).status).toBe(200);
  expect(await seatsOf("friday")).toEqual({});
});
