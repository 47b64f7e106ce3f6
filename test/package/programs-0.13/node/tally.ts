import { defineObject } from "raft-lite";
import { startNode } from "raft-lite/node-host";

const tally = defineObject({
  initial: () => ({ count: 0, queue: [] as string[] }),
  commands: {
    add: (state, by: number) => (state.count += by),
    push: (state, item: string) => state.queue.push(item),
    shift: (state) => state.queue.shift() ?? null,
  },
});

const node = await startNode({ id: "A", port: 9001, dataDir: "data/A", stateMachine: tally.create() });
const { result } = await node.execute(tally.commands.add(5)); // typed as a number
const waiting = await node.read(({ state }) => state.queue.length);
console.log(result, `(${waiting} waiting)`);
await node.stop();
