import { createClient } from "raft-lite/client/node";

const client = createClient({
  nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"],
});

await client.put("greeting", "hello");
console.log((await client.get("greeting"))?.text()); // hello
