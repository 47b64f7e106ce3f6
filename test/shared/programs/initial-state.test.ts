import { beforeEach, expect, test, vi } from "vitest";
import { defineStateMachine } from "../../../shared/programs/define-state-machine.ts";

const warned = vi.fn();
beforeEach(() => void vi.spyOn(console, "warn").mockImplementation(warned.mockClear()));

const stateOf = <State>(initial: () => State) => defineStateMachine({ initial, commands: {} }).create().state;

const defaults = () => ({
  list: [{ tags: ["a"] }],
  byName: new Map([["x", new Set([[1]])]]),
  bytes: Uint8Array.of(1),
  since: new Date(5),
  pattern: /a/g,
});

test.each([
  ["itself", (constant: ReturnType<typeof defaults>) => constant],
  ["spread", (constant: ReturnType<typeof defaults>) => ({ ...constant })],
  ["in a frozen object", (constant: ReturnType<typeof defaults>) => Object.freeze({ ...constant })],
  [
    "in a new Map",
    (constant: ReturnType<typeof defaults>) => ({ ...constant, byName: new Map(constant.byName) }),
  ],
  [
    "in an object of a class",
    (constant: ReturnType<typeof defaults>) => Object.assign(new (class {})(), constant),
  ],
])("a constant that initial() uses is copied into the state: %s", (_, use) => {
  const constant = defaults();
  const state = stateOf(() => use(constant));
  expect({ ...state }).toEqual(defaults());
  state.list[0]!.tags.push("b");
  for (const numbers of state.byName.get("x")!) numbers.push(2);
  state.bytes[0] = 9;
  state.since.setTime(6);
  expect(constant).toEqual(defaults());
});

test("copying the initial state preserves shared references, cycles and closures", () => {
  const ring: { next?: object } = {};
  ring.next = ring;
  const state = stateOf(() => {
    const items: number[] = [];
    return { one: ring, two: ring, items, add: () => items.push(1) };
  });
  expect(state.one).not.toBe(ring);
  expect(state.two).toBe(state.one);
  expect(state.one.next).toBe(state.one);
  state.add();
  expect(state.items).toEqual([1]);
});

test("constants that `initial()` uses are also copied when the state is reset or gains a new field", () => {
  const notes: string[] = [];
  const machine = defineStateMachine({ initial: () => ({ notes }), commands: {} }).create();
  machine.erase!(undefined as never, 1);
  expect(machine.state.notes).not.toBe(notes);
  machine.restore!([new TextEncoder().encode("{}")]);
  expect(machine.state.notes).toEqual([]);
  expect(machine.state.notes).not.toBe(notes);
});

test("a class instance in the initial state is copied by `encode` and `decode` if they exist, and is an error otherwise", () => {
  class Basket {
    size = 0;
  }
  const empty = new Basket();
  const fixed = Object.freeze({ empty });
  const filled = Object.freeze(Object.assign(new Basket(), { items: [] }));
  const error = { code: "bad-definition", message: expect.stringMatching(/Basket.*inside initial/) };
  for (const initial of [() => empty, () => ({ list: [empty] }), () => ({ fixed }), () => ({ filled })])
    expect(() => stateOf<unknown>(initial)).toThrow(expect.objectContaining(error));
  expect(stateOf(() => ({ own: new Basket() })).own).toEqual(empty);
  const { state } = defineStateMachine({
    initial: () => empty,
    commands: {},
    encode: ({ size }) => Uint8Array.of(size),
    decode: ([size]) => Object.assign(new Basket(), { size }),
  }).create();
  expect(state).toEqual(empty);
  expect(state).not.toBe(empty);
  const frozen = Object.freeze(new Basket());
  expect(stateOf(() => frozen)).toBe(frozen);
  expect(warned).not.toHaveBeenCalled();
});

class Seats {
  readonly #free: number[];
  constructor(free: number[]) {
    this.#free = free;
  }
  list(): number[] {
    return this.#free;
  }
}

test.each([
  ["a private field", (free: number[]) => new Seats(free)],
  ["a closure", (free: number[]) => ({ list: () => free })],
])(
  "an array that the initial state holds in %s is copied with `encode` and `decode`, so instances do not share it",
  (_, seatsOf) => {
    const all = [1, 2];
    const shows = defineStateMachine({
      initial: () => ({ seats: seatsOf(all) }),
      commands: {},
      encode: ({ seats }) => Uint8Array.from(seats.list()),
      decode: (bytes) => ({ seats: seatsOf([...bytes]) }),
    });
    shows.create().state.seats.list().pop();
    expect(shows.create().state.seats.list()).toEqual([1, 2]);
  },
);

test.each<[string, object]>([
  ["a function", { label: () => "open", tags: ["a"] }],
  ["a nested function", { rules: new Map([["a", () => true]]) }],
  [
    "a getter",
    {
      get label() {
        return "open";
      },
    },
  ],
  ["a symbol", { id: Symbol("open") }],
  ["a frozen object of a class", [Object.freeze(new Seats([]))]],
])(
  "a frozen constant with %s is shared between initial states instead of copied, and causes one warning",
  (_, constant) => {
    Object.freeze(constant);
    const defaults = { constant };
    const program = defineStateMachine({ initial: () => ({ defaults }), commands: {} });
    for (const { state } of [program.create(), program.create()]) {
      expect(state.defaults).not.toBe(defaults);
      expect(state.defaults.constant).toBe(constant);
    }
    expect(warned).toHaveBeenCalledExactlyOnceWith(expect.stringMatching(/shared.*must not be changed/));
  },
);

test("the initial state is copied without a warning if it is frozen, or holds frozen plain data or unfrozen methods", () => {
  const root = Object.freeze({ plain: Object.freeze({ n: 0 }), open: { label: () => "" } });
  const state = stateOf(() => root);
  expect([state, state.plain].map(Object.isFrozen)).toEqual([false, false]);
  expect(state.open).not.toBe(root.open);
  expect(stateOf(() => Object.seal({ ...root })).plain).not.toBe(root.plain);
  expect(warned).not.toHaveBeenCalled();
});

test("a program starts although its `encode` fails on the initial state", () => {
  const { state } = defineStateMachine({
    initial: () => ({ seats: new Seats([1]) }),
    commands: {},
    encode: () => JSON.parse(""),
    decode: () => ({ seats: new Seats([]) }),
  }).create();
  expect(state.seats.list()).toEqual([1]);
});
