import { describe, expect, test } from "vitest";
import { RaftLiteError } from "../../../shared/errors.ts";
import { defineStateMachine } from "../../../shared/programs/define-state-machine.ts";
import { isRefusal, refusalError } from "../../../shared/protocol/refusal.ts";
import type { LogEntry } from "../../../shared/storage/entry.ts";
import { TEXT_SCHEMA } from "../../../shared/storage/entry.ts";

const definition = defineStateMachine({
  initial: () => ({ count: 0, queue: [] as string[], notes: new Map<string, number>() }),
  commands: {
    add: (state, by: number) => {
      state.count += by;
      return state.count;
    },
    next: (state) => ++state.count,
    step: (state, by = 10) => {
      state.count += by;
      return state.count;
    },
    push: (state, item: string) => {
      if (state.queue.length === 2) throw new RaftLiteError("queue-full", "two are enough", { status: 409 });
      state.queue.push(item);
      return state.queue;
    },
    stamp: (_state, what: string, { time, index }) => ({ what, time, index }),
    fails: (state) => {
      state.count = -1;
      throw new TypeError("a fault of the handler");
    },
    throwsText: () => {
      throw "what is this";
    },
    waits: async () => {
      throw new Error("nobody hears this");
    },
    code: () => () => 1,
    deep: (_state, levels: number) => {
      const nest = (left: number): unknown => (left === 0 ? 0 : [nest(left - 1)]);
      return nest(levels);
    },
    recurses: () => {
      const again = (): never => again();
      return again();
    },
    constructor: () => "an own one",
  },
});
const { commands } = definition;

let index = 0;
function entryOf({ schema, bytes }: { schema: number; bytes: Uint8Array }): LogEntry {
  index++;
  const data = { time: 1_700_000_000_000, origin: null, schema, bytes };
  return { index, term: 1, kind: "command", size: bytes.length, ordinal: index - 1, data };
}
const text = (cmd: string) => ({ schema: TEXT_SCHEMA, bytes: new TextEncoder().encode(cmd) });

describe("a command", () => {
  test("applying a command calls its handler with the argument, and returns the handler's result", () => {
    const machine = definition.create();
    expect(machine.apply(entryOf(commands.add(5)))).toBe(5);
    expect(machine.apply(entryOf(commands.next()))).toBe(6);
    expect(machine.apply(entryOf(commands.step()))).toBe(16);
    expect(machine.apply(entryOf(commands.step(1)))).toBe(17);
    expect(machine.state.count).toBe(17);
  });

  test("a command is encoded as human-readable text", () => {
    const machine = definition.create();
    expect(commands.add(5).name).toBe("add 5");
    expect(commands.next().name).toBe("next");
    expect(machine.describe(TEXT_SCHEMA, commands.push("a b").bytes)).toBe('push "a b"');
    expect(machine.apply(entryOf(text("  add   7\n")))).toBe(7);
  });

  test("a handler receives the time and index of its log entry", () => {
    const entry = entryOf(commands.stamp("x"));
    const { time } = entry.data;
    expect(definition.create().apply(entry)).toEqual({ what: "x", time, index: entry.index });
  });

  test("inherited property names such as `toString` are not treated as commands", () => {
    const machine = definition.create();
    expect(machine.apply(entryOf(text("constructor")))).toBe("an own one");
    for (const name of ["toString", "__proto__", "hasOwnProperty", ""]) {
      expect(machine.apply(entryOf(text(name)))).toMatchObject({ refused: "unknown-command", status: 400 });
    }
  });

  test("a command's result is a copy that later commands do not change", () => {
    const machine = definition.create();
    const first = machine.apply(entryOf(commands.push("a")));
    machine.apply(entryOf(commands.push("b")));
    expect(first).toEqual(["a"]);
  });
});

test("each node's state machine has a state of its own", () => {
  const [one, other] = [definition.create(), definition.create()];
  one.apply(entryOf(commands.add(1)));
  expect([one.state.count, other.state.count]).toEqual([1, 0]);
});

describe("rejected commands", () => {
  test.each([
    ["no such command", text("nope 1"), "unknown-command", 400],
    ["an argument that is not JSON", text("add {5"), "bad-argument", 400],
    [
      "an argument that is nested too deeply",
      text(`add ${"[".repeat(101)}${"]".repeat(101)}`),
      "bad-argument",
      400,
    ],
    ["another schema", { schema: 7, bytes: Uint8Array.of(1) }, "unknown-schema", 400],
    ["a handler's own refusal", commands.push("c"), "queue-full", 409],
  ])(
    "a command that cannot be executed returns a refusal and changes nothing: %s",
    (_what, command, refused, status) => {
      const machine = definition.create();
      machine.apply(entryOf(commands.push("a")));
      machine.apply(entryOf(commands.push("b")));
      const before = structuredClone(machine.state);
      expect(machine.apply(entryOf(command))).toMatchObject({ refused, status });
      expect(machine.state).toEqual(before);
    },
  );
});

test("an argument may be nested 100 levels deep", () => {
  const argument = JSON.parse(`${"[".repeat(100)}${"]".repeat(100)}`);
  expect(definition.create().apply(entryOf(text(`stamp ${JSON.stringify(argument)}`)))).toMatchObject({
    what: argument,
  });
});

describe("a bug in a command handler", () => {
  test.each([
    ["it throws an error other than RaftLiteError", commands.fails(), "a fault of the handler"],
    ["it throws a value that is not an Error", commands.throwsText(), "no error"],
    ["it is asynchronous", commands.waits(), "asynchronous"],
    ["it returns a function", commands.code(), "the result of code is a function"],
  ])("a faulty handler fails its command but not the node: %s", (_what, command, message) => {
    const machine = definition.create();
    const result = machine.apply(entryOf(command));
    expect(result).toMatchObject({ refused: "command-failed", status: 500 });
    expect((result as { message: string }).message).toContain(message);
    // The outcome is `unknown`, because the handler may have changed the state before it failed.
    expect(isRefusal(result) && refusalError(result).details).toEqual({ outcome: "unknown", applied: true });
  });

  test("a stack overflow in a handler is rethrown, because other nodes may have a larger stack", () => {
    expect(() => definition.create().apply(entryOf(commands.recurses()))).toThrow(RangeError);
  });
});

describe("`acceptText`", () => {
  const accept = (cmd: string) => new TextDecoder().decode(definition.create().acceptText?.(cmd));

  test("`acceptText` trims a valid text command", () => {
    expect(accept('  push "a"  ')).toBe('push "a"');
  });

  test.each([
    ["nope", "unknown-command"],
    ["", "unknown-command"],
    ["add {", "bad-argument"],
  ])("the text command %j is rejected before it reaches the log", (cmd, code) => {
    expect(() => accept(cmd)).toThrow(expect.objectContaining({ code, status: 400 }));
  });
});

test("creating a command with a cyclic value, a function or a symbol throws `bad-argument`", () => {
  const circle: unknown[] = [];
  circle.push(circle);
  const add = commands.add as unknown as (argument: unknown) => void;
  for (const argument of [circle, () => 1, Symbol("x")]) {
    expect(() => add(argument)).toThrow(expect.objectContaining({ code: "bad-argument" }));
  }
});

test.each(["two words", "", "line\nbreak"])("%j is rejected as a command name", (name) => {
  expect(() => defineStateMachine({ initial: () => 0, commands: { [name]: () => 0 } })).toThrow(
    expect.objectContaining({ code: "bad-command-name" }),
  );
});

describe("a command that a later program version introduced", () => {
  const { commands: newer, create } = defineStateMachine({
    initial: () => ({ count: 0 }),
    commands: {
      add: (state, by: number) => (state.count += by),
      scale: { since: 3, handle: (state, by: number) => (state.count *= by) },
      reset: {
        since: 2,
        handle: (state) => {
          state.count = 0;
        },
      },
    },
  });

  test("a command that declares a minimum program version with `since` is created and executed like any other", () => {
    const machine = create();
    machine.apply(entryOf(newer.add(2)));
    expect(machine.apply(entryOf(newer.scale(5)))).toBe(10);
    // @ts-expect-error The handler takes a number.
    expect(newer.scale("5").result).toBe(undefined);
  });

  test("a state machine reports each command's minimum version (`since`), and the highest of them as its own version", () => {
    const machine = create();
    expect(machine.version).toBe(3);
    const since = ({ schema, bytes }: { schema: number; bytes: Uint8Array }) =>
      machine.since?.(schema, bytes);
    expect([newer.add(1), newer.reset(), newer.scale(1), text(" nope 1")].map(since)).toEqual([
      1,
      2,
      3,
      null,
    ]);
    expect(definition.create().version).toBe(1);
  });

  test.each([0, 1.5, Number.NaN])("a command with since: %d is rejected as a bad definition", (since) => {
    const define = () =>
      defineStateMachine({ initial: () => 0, commands: { add: { since, handle: () => 0 } } });
    expect(define).toThrow(expect.objectContaining({ code: "bad-definition" }));
  });
});

test("a definition with `encode` but no `decode` is rejected", () => {
  const define = () => defineStateMachine({ initial: () => 0, commands: {}, encode: () => new Uint8Array() });
  expect(define).toThrow(expect.objectContaining({ code: "bad-definition" }));
});

test("a command's argument and result types are inferred from its handler", () => {
  const numbers: readonly (number | undefined)[] = [commands.add(1).result, commands.next().result];
  // @ts-expect-error The handler takes a number.
  const wrong = commands.add("1");
  // @ts-expect-error The handler takes an argument.
  const missing = () => commands.add();
  // @ts-expect-error The handler takes none.
  const tooMany = commands.next(1);
  // @ts-expect-error It returns an array.
  const result: string | undefined = commands.push("x").result;
  expect([...numbers, wrong.result, tooMany.result, result, missing]).toHaveLength(6);
});
