import { defineObject } from "raft-lite";
import { refuteHistory, simulate } from "raft-lite/sim";

const counter = defineObject({
  initial: () => ({ count: 0 }),
  commands: { increment: (state) => ++state.count },
});
const model = { initial: 0, step: (count: number) => ({ state: count + 1, result: count + 1 }) };

const { violation } = await simulate(() => counter.create(), {
  count: 3, // clients
  next: () => ({ type: "command" as const, ...counter.commands.increment() }),
  judge: (history) => refuteHistory(model, history),
  dump: ({ state }) => JSON.stringify(state),
}, { seed: 1 });
console.log(violation ?? "passed"); // passed
