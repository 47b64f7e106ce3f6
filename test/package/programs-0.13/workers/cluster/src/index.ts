import { DurableObject } from "cloudflare:workers";
import { createRaftObject, createRaftWorker } from "raft-lite/worker";

export class Node extends createRaftObject(DurableObject) {}
export default createRaftWorker();
