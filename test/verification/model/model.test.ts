import { expect, test } from "vitest";
import { Raft } from "../../../shared/raft/raft.ts";
import { explore } from "./explore.ts";
import { scopes } from "./scopes.ts";

test.each(["elections with pre-votes", "reads at a replaced leader"] as const)(
  'the model checker finds no invariant violation in the scope "%s" (model.sweep.test.ts runs all scopes)',
  { tags: "long" },
  (name) => {
    const { violation, complete } = explore(Raft, scopes[name]);
    expect({ violation, complete }).toEqual({ violation: null, complete: true });
  },
);
