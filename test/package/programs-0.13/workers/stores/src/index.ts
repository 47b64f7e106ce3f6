import { DurableObject, env } from "cloudflare:workers";
import { createRaftGroups } from "raft-lite/worker";

const stores = createRaftGroups(DurableObject, { env });
export class Store extends stores.Member {}
export default { fetch: stores.fetch };
