import { createRaftWorker } from "../../../worker/front/create-raft-worker.ts";

export { RaftObject } from "../../../worker/main.ts";

/** Serves the cluster under a path prefix, like a Worker that also has other routes. */
export default createRaftWorker({ path: "/deep/raft" });
