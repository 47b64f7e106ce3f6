import { reset } from "cloudflare:test";
import { exports } from "cloudflare:workers";
import { afterEach, expect, test, vi } from "vitest";

afterEach(reset);

const ask = (path: string, init?: RequestInit) => exports.default.fetch(`https://seats.test${path}`, init);
const seatsOf = async (name: string) => (await ask(`/shows/${name}`)).json();
const book = (seat: string, who: string) =>
  ask("/shows/friday", { method: "POST", body: JSON.stringify({ seat, who }) });

test("a booking holds for its own show", async () => {
  expect(await (await book("1A", "ann")).json()).toEqual({ booked: 1 });
  expect(await seatsOf("friday")).toEqual({ "1A": "ann" });
  expect(await seatsOf("saturday")).toEqual({});
});

test("of several bookings of one seat, one succeeds", async () => {
  const people = ["ann", "bob", "cy"];
  const statuses = await Promise.all(people.map(async (who) => (await book("1A", who)).status));
  expect(statuses.toSorted()).toEqual([200, 409, 409]);
  expect(await seatsOf("friday")).toEqual({ "1A": people[statuses.indexOf(200)] });
});

test("wrong bookings and unknown shows are refused", async () => {
  expect((await book("9Z", "ann")).status).toBe(400);
  expect((await book("1A", " ")).status).toBe(400);
  expect((await ask("/shows/friday", { method: "POST", body: "{" })).status).toBe(400);
  expect((await ask("/shows/monday")).status).toBe(404);
});

test("the socket announces a booking", async () => {
  const socket = (await ask("/g/friday/v1/changes", { headers: { upgrade: "websocket" } })).webSocket!;
  const indexes: number[] = [];
  socket.addEventListener("message", ({ data }) => void indexes.push(JSON.parse(String(data)).index));
  socket.accept();
  await vi.waitFor(() => expect(indexes).toEqual([0]));
  await book("1A", "ann");
  await vi.waitFor(() => expect(indexes.at(-1)).toBeGreaterThan(0));
  socket.close();
});

test("only an admin may use the other routes of a group", async () => {
  await book("1A", "ann");
  const remove = (token: string) =>
    ask("/g/friday", { method: "DELETE", headers: { authorization: `Bearer ${token}` } });
  for (const path of ["/g/friday/status", "/g/friday/v1/backup", "/g/monday/v1/changes"])
    expect((await ask(path)).status).toBe(403);
  expect((await remove("wrong-toke")).status).toBe(403);
  expect((await remove("test-token")).status).toBe(200);
  expect(await seatsOf("friday")).toEqual({});
});
