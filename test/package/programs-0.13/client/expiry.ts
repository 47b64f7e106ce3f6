import { createClient } from "raft-lite/client/node";

const client = createClient({ nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"] });

await client.put("code/ann", "4711", { expireInMs: 300_000 });
console.log((await client.get("code/ann"))?.expiresAt instanceof Date); // true
