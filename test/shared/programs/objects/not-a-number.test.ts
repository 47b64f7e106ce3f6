import { expect, test } from "vitest";
import { defineObject } from "../../../../exports/main.ts";
import type { Untyped } from "../../../support/virtual/object-world.ts";
import { ObjectWorld } from "../../../support/virtual/object-world.ts";

const commands = {
  count: (state: Untyped) => void state.visits++,
  order: (state: Untyped) => void state.orders.set("ann", { total: 5 * state.price }),
  list: (state: Untyped) => void Object.assign(state, { list: [1, Number.NaN] }),
  odd: (state: Untyped) =>
    void Object.assign(state, { at: new Date(Number.NaN), text: '{"number":"NaN"}', max: Infinity }),
  result: () => Number.NaN,
};
const programOf = (more: object = {}, migrations: Untyped[] = []) =>
  defineObject({ initial: (): Untyped => ({ orders: new Map(), ...more }), commands, migrations });
const start = (more?: object) => ObjectWorld.start(programOf(more), undefined, ["A"]);

test.for([
  ["count", "state.visits"],
  ["order", 'state.orders.get("ann").total'],
  ["list", "state.list[1]"],
])("%s fails for storing NaN, and names %s and migrations", async ([command, path]) => {
  const world = await start();
  const { code, message } = await world.call(command!).catch((error) => error);
  expect(code).toBe("command-failed");
  expect(message).toContain(`${path} is NaN`);
  expect(message).toContain("migrations");
  expect(await world.states()).toEqual([{ orders: new Map() }]);
});

test("an invalid date, an infinity, a text and a result are not stored NaNs, and do not excuse one", async () => {
  const world = await start();
  await world.call("odd");
  expect(await world.call("result")).toBeNaN();
  await expect(world.call("count")).rejects.toMatchObject({ code: "command-failed" });
});

test("a state that has NaN from initial stays usable", async () => {
  const world = await start({ average: Number.NaN });
  await world.call("count");
  expect(await world.states()).toMatchObject([{ visits: Number.NaN }]);
});

test("a migration may store NaN", async () => {
  const world = await start({ visits: 0 });
  await world.call("count");
  await world.deploy(programOf({}, [{ tag: "v2", up: (state: Untyped) => (state.price = Number.NaN) }]));
  await world.until(() => world.leaders.length === 1);
  await world.call("count");
  expect(await world.states()).toMatchObject([{ visits: 2, price: Number.NaN }]);
});
