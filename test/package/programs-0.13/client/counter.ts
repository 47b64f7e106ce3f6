import { createClient } from "raft-lite/client/node";

const client = createClient({
  nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"],
});

console.log(await client.increment("orders")); // 1
console.log(await client.increment("orders", { by: 10 })); // 11
