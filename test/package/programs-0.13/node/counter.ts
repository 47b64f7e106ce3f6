import { defineStateMachine } from "raft-lite";

export const counter = defineStateMachine({
  initial: () => ({ count: 0 }),
  commands: {
    add: (state, by: number) => (state.count += by),
    // Added after the first deployment, because `add` should have rounded.
    addRounded: { since: 2, handle: (state, by: number) => (state.count += Math.round(by)) },
  },
});
