import { startNode } from "raft-lite/node-host";
import { show } from "./src/show.ts";

const node = await startNode({ id: "A", dataDir: "friday", stateMachine: show.create() });
console.log(await node.read(show.reads.holder("1A")));
await node.stop();
