import { expect, test } from "vitest";
import { Raft } from "../../../shared/raft/raft.ts";
import { explore } from "./explore.ts";
import { scopes } from "./scopes.ts";

/**
 * The voter sets that each scope must reach. A scope would prove nothing if its limits kept the membership change from
 * committing.
 */
const VOTERS: Readonly<Record<string, readonly string[]>> = {
  "an addition": ["ABC", "ABCD"],
  "a promotion": ["ABC", "ABCD"],
  "a replacement": ["ABC", "ABCD", "ACD"],
  "rival removals": ["ABC", "ABCD", "BCD"],
  "reads among five": ["ABCDE"],
};

/** The commits and reads that each scope of a hibernating cluster must reach, or the scope would prove nothing. */
const REACHED: Readonly<Record<string, readonly string[]>> = {
  "a resumed leader": ["resumed commits"],
  "a restart among rivals": ["elected commits", "resumed commits"],
  "a replaced leader": ["replaced commits", "resumed commits"],
  "a leader replaced twice": ["replaced commits", "resumed commits"],
  "a replaced leader and a rival": ["elected commits", "replaced commits", "resumed commits"],
  "late answers to a replaced leader": ["elected commits", "replaced reads", "resumed reads"],
  "a replaced candidate": ["elected commits", "replaced commits", "resumed commits"],
  "reads at a resumed leader": ["elected commits", "follower reads", "resumed reads"],
  "reads at a replaced leader": ["follower reads", "replaced reads", "resumed commits", "resumed reads"],
  "reads at a replaced follower": ["elected commits", "replaced reads"],
  "a resumed leader, a rival and reads": ["elected reads", "follower reads", "resumed reads"],
  "any node replaced, and reads": ["elected reads", "follower reads", "replaced reads", "resumed reads"],
  "reads at a learner": ["elected commits", "follower reads"],
  "reads among five": ["elected commits", "follower reads"],
};

test.each(Object.entries(scopes))(
  'the model checker finds no invariant violation in the scope "%s"',
  (name, bounds) => {
    const { violation, complete, voters, reached, states, transitions, depth, seconds } = explore(
      Raft,
      bounds,
    );
    const count = (value: number) => Math.round(value).toLocaleString("en");
    console.log(
      `${name}: ${count(states)} states, ${count(transitions)} steps, ${depth} deep; ${count(states / seconds)} states a second`,
    );
    expect(violation).toBeNull();
    expect(complete).toBe(true);
    expect(voters).toEqual(VOTERS[name] ?? ["ABC"]);
    expect(reached).toEqual(expect.arrayContaining([...(REACHED[name] ?? [])]));
  },
);
