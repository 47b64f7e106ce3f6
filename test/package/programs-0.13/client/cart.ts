import { createClient } from "raft-lite/client/node";

const client = createClient({ nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"] });

const cart = await client.update("cart/ann", (old) => ({ value: `${old?.text() ?? ""}tea;`, expireInMs: 3_600_000 }));
console.log(cart?.expiresAt instanceof Date); // true
