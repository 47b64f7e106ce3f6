import { expect, test } from "vitest";
import { ownForm } from "../../../shared/programs/state-form.ts";
import { joinBytes } from "../../../shared/util/join-bytes.ts";

type Fields = Record<string, unknown>;
const formOf = (fields: Fields) => ownForm<Fields>(() => ({ ...fields }));
const stored = (initial: Fields, state: Fields) => joinBytes([...formOf(initial).encode(state)]);

test.each(["guest", "$guest", "__proto__", "0"])(
  "in a stored state, the deleted field %s stays deleted, and a newly added field appears",
  (name) => {
    const initial = { [name]: "open", kept: 1 };
    const later = { ...initial, added: [] };
    const state = formOf(later).decode(stored(initial, { kept: undefined }));
    expect(Object.entries(state)).toEqual([
      ["kept", undefined],
      ["added", []],
    ]);
    expect(Object.keys(formOf(later).decode(stored(later, state)))).toEqual(["kept", "added"]);
  },
);

test("a stored state can have all its fields deleted, and one of them added again", () => {
  const initial = { a: 1, b: 2 };
  expect(Object.keys(formOf(initial).decode(stored(initial, {})))).toEqual([]);
  expect(formOf(initial).decode(stored(initial, { b: { a: 3 } }))).toStrictEqual({ b: { a: 3 } });
});

test("deleted fields are stored in a format that earlier releases read, and states of those releases still load", () => {
  const initial = { a: 1, b: 2 };
  expect(new TextDecoder().decode(stored(initial, { b: 5 }))).toBe('{"b":5,"a":{"$undefined":"deleted"}}');
  expect(formOf(initial).decode(new TextEncoder().encode('{"b":5}'))).toEqual({ a: 1, b: 5 });
});
