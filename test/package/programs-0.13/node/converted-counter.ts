// src/counter.ts
import { defineObject, defineStateMachine } from "raft-lite";

export const released = defineStateMachine({
  initial: () => ({ count: 0 }),
  commands: { add: (state, by: number) => (state.count += by) },
});

export const counter = defineObject({
  legacy: released,
  initial: () => ({ count: 0 }),
  commands: { add: (state, by: number) => (state.count += Math.round(by)) },
});
