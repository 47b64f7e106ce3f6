import { expect, test } from "vitest";
import { defineStateMachine } from "../../../shared/programs/define-state-machine.ts";
import { defineObject } from "../../../shared/programs/objects/define-object.ts";

const handle = () => 1;
const plain = { initial: () => ({}), commands: { add: handle } };
const DEFINE = { defineObject, defineStateMachine } as Record<string, (definition: never) => unknown>;

test.each([
  ["defineObject", { schema: {} }, 'no option "schema"; use schemas'],
  ["defineObject", { migration: [] }, "use migrations"],
  ["defineObject", { alarm: handle }, "use alarmAt"],
  ["defineObject", { read: {} }, "it accepts initial, commands, reads"],
  [
    "defineObject",
    { migrations: [{ tag: "v2", up: handle, down: handle }] },
    'migration "v2" has no option "down"',
  ],
  ["defineStateMachine", { schemas: {} }, "needs defineObject"],
  [
    "defineStateMachine",
    { commands: { add: { since: 2, handle, schema: {} } } },
    'command add has no option "schema"',
  ],
])("%s rejects %j", (name, more, message) => {
  expect(() => DEFINE[name]!({ ...plain, ...more } as never)).toThrow(
    expect.objectContaining({ code: "bad-definition", message: expect.stringContaining(message) }),
  );
});

test.each(Object.keys(DEFINE))("%s takes an undefined option as absent", (name) => {
  expect(DEFINE[name]!({ ...plain, other: undefined } as never)).toHaveProperty("commands.add");
});
