import { expect, test } from "vitest";
import { Raft } from "../../../shared/raft/raft.ts";
import { explore } from "./explore.ts";
import { scopes } from "./scopes.ts";

/** A scope whose bounds keep its change from being committed would show nothing. */
const VOTERS: Readonly<Record<string, readonly string[]>> = {
  "an addition": ["ABC", "ABCD"],
  "a promotion": ["ABC", "ABCD"],
  "a replacement": ["ABC", "ABCD", "ACD"],
  "rival removals": ["ABC", "ABCD", "BCD"],
};

test.each(Object.entries(scopes))("no promise is broken in %s", (name, bounds) => {
  const { violation, complete, voters, states, transitions, depth, seconds } = explore(Raft, bounds);
  const count = (value: number) => Math.round(value).toLocaleString("en");
  console.log(
    `${name}: ${count(states)} states, ${count(transitions)} steps, ${depth} deep; ${count(states / seconds)} states a second`,
  );
  expect(violation).toBeNull();
  expect(complete).toBe(true);
  expect(voters).toEqual(VOTERS[name] ?? ["ABC"]);
});
