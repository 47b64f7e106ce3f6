import { expect, test } from "vitest";
import { RaftLiteError } from "../../../../shared/errors.ts";
import { EmbeddedNode } from "../../../../shared/node/embedded-node.ts";
import { defineStateMachine } from "../../../../shared/programs/define-state-machine.ts";
import { isRefusal, refusal } from "../../../../shared/protocol/refusal.ts";
import { outcomeFromText, outcomeToText } from "../../../../shared/replica/dedup/call-results.ts";
import { commandEntry } from "../../../support/virtual/entries.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { World } from "../../../support/virtual/world.ts";

const parcel = { refused: "by the recipient", message: "wrong size", status: 404 };
const error = new RaftLiteError("closed", "not today", { status: 409 });
const parcels = defineStateMachine({
  initial: () => ({}),
  commands: {
    track: () => parcel,
    returnRefusal: () => refusal(error),
    refuse() {
      throw error;
    },
  },
});

test("a handler's result that merely looks like a command rejection is returned to the caller, not thrown", async () => {
  const world = new World(["A"]);
  const machine = world.machine("A");
  const stateMachine = parcels.create();
  machine.program = () => stateMachine;
  await machine.start();
  const node = new EmbeddedNode(machine.node, stateMachine);
  expect((await world.answer(new Waiting(node.execute("track")))).result).toEqual(parcel);
});

test.each([
  ["track", false],
  ["refuse", true],
  ["returnRefusal", true],
])(
  "a retry of the command `%s` gets the same result or rejection as the first attempt",
  (text, isRefused) => {
    const result = parcels.create().apply(commandEntry(1, { text }));
    const outcome = { index: 1, ordinal: 0, term: 1, result };
    const repeated = outcomeFromText(outcomeToText(outcome, 1000)!);
    expect(repeated).toEqual(outcome);
    expect([isRefusal(result), isRefusal(repeated.result)]).toEqual([isRefused, isRefused]);
  },
);

test("a copy of a state machine's refusal object is still recognised as a rejected command", () => {
  expect(isRefusal({ ...refusal(error) })).toBe(true);
});
