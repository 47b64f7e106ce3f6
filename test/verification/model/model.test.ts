import { expect, test } from "vitest";
import { Raft } from "../../../shared/raft/raft.ts";
import { explore } from "./explore.ts";
import { scopes } from "./scopes.ts";

test("no promise is broken in elections with pre-votes (model.slow.test.ts: in all scopes)", () => {
  const { violation, complete } = explore(Raft, scopes["elections with pre-votes"]);
  expect({ violation, complete }).toEqual({ violation: null, complete: true });
});
