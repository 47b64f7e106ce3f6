import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { stateFromText, stateToText } from "../../../shared/util/state-text.ts";

const write = (state: unknown) => [...stateToText(state)].join("");
const back = (state: unknown) => stateFromText(write(state));

describe("serialising a state", () => {
  const self: Record<string, unknown> = { name: "me" };
  self.self = self;
  self.friends = new Set([self]);
  const bare = Object.assign(Object.create(null), { a: 1 });
  const odd = JSON.parse('{"__proto__": {"x": 1}, "$map": [1], "$$set": 2, "$": 3, "": 4, "7": 5}');
  test.each([
    ["numbers", [0, -0, 1.5, Number.NaN, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, 2n ** 80n]],
    ["nothing", [undefined, null, { a: undefined }, [], {}, ""]],
    ["text", "\u0000 \ud800 𝒳 \ufeff"],
    ["dates", [new Date(1_700_000_000_000), new Date(Number.NaN)]],
    ["bytes", Uint8Array.of(0, 1, 255)],
    ["a view of a larger buffer", Uint8Array.of(0, 1, 255).subarray(1)],
    [
      "maps and sets",
      new Map<unknown, unknown>([
        ["a", new Set([1, new Map([[{ k: 1 }, [2]]])])],
        [7, "a"],
      ]),
    ],
    ["field names that the format reserves", [odd, { $map: [1, 2] }, { $date: 3 }]],
    ["an object without a prototype", bare],
    ["a cyclic state", self],
    ["a state that is not an object", 5],
  ])("a state round-trips through its text form: %s", (_what, state) => {
    expect(back(state)).toStrictEqual(state);
  });

  test("randomly nested values round-trip through the state's text form", { tags: "long" }, async () => {
    const values = fc.anything({
      withBigInt: true,
      withDate: true,
      withMap: true,
      withSet: true,
      withNullPrototype: true,
      maxDepth: 4,
    });
    await fc.assert(
      fc.property(values, (state) => {
        expect(back(state)).toStrictEqual(state);
      }),
      { numRuns: 2000 },
    );
  });
});

test("an object that is referenced twice comes back as one object", () => {
  const task = { done: false };
  const date = new Date(0);
  const state = { byId: new Map([["a", task]]), queue: [task], dates: [date, date] };
  const read = back(state) as typeof state;
  (read.queue[0] as typeof task).done = true;
  expect(read.byId.get("a")).toEqual({ done: true });
  expect(read.dates[0]).toBe(read.dates[1]);
});

describe("values that cannot be serialised", () => {
  class Person {
    name = "Ann";
  }
  class Index extends Map {}
  const deep: unknown[] = [];
  let inner = deep;
  for (let level = 0; level < 10_000; level++) inner = inner[0] = [];
  test.each([
    [{ queue: [1, { run: () => 1 }] }, "state.queue[1].run is a function"],
    [
      { users: new Map([["a", { owner: new Person() }]]) },
      'state.users.get("a").owner is an object of class Person',
    ],
    [{ index: new Index() }, "state.index is an object of class Index"],
    [{ buffer: Buffer.of(1) }, "state.buffer is an object of class Buffer"],
    [new Set([Symbol("x")]), "state (member 1 of the set) is a symbol"],
    [new Map([[{ run: () => 1 }, 1]]), "state (key 1 of the map).run is a function"],
    [
      {
        get twice(): number {
          return 2;
        },
      },
      "state is an object with a getter, twice",
    ],
    [{ [Symbol("x")]: 1 }, "state is an object with a symbol as a name"],
    [{ found: "ab".match(/a/) }, "state.found is an array with holes or with names"],
    [Array(3), "state is an array with holes or with names"],
    [deep, "is more than 500 levels deep"],
  ])("a value that would not round-trip is rejected with its path (case %#)", (state, message) => {
    expect(() => write(state)).toThrow(message);
  });
});

test("a large state is serialised in bounded chunks", { tags: "long" }, () => {
  const state = new Map(Array.from({ length: 50_000 }, (_, at) => [at, [`item ${at}`]]));
  const parts = [...stateToText(state)];
  expect(parts.length).toBeGreaterThan(10);
  for (const part of parts) expect(part.length).toBeLessThan(70_000);
  expect(stateFromText(parts.join(""))).toEqual(state);
});

test("the stored text format of a state stays the same", () => {
  const stored =
    '{"a":[1,{"$undefined":true},{"$number":"-0"},{"$bigint":"12"},{"$date":5},{"$bytes":"AAE="}],' +
    '"b":{"$map":["k",{"$set":[{"$same":1}]}]},"c":{"$bare":{"$$$d":{"$same":0}}}}';
  const a = [1, undefined, -0, 12n, new Date(5), Uint8Array.of(0, 1)];
  const state: Record<string, unknown> = { a, b: new Map([["k", new Set([a])]]) };
  state.c = Object.assign(Object.create(null), { $d: state });
  expect(stateFromText(stored)).toStrictEqual(state);
  expect(write(state)).toBe(stored);
});
