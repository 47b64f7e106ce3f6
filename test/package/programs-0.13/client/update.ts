import { createClient } from "raft-lite/client/node";

const client = createClient({
  nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"],
});

const entry = await client.update("guests", (old) => JSON.stringify([...(old?.json<string[]>() ?? []), "ann"]));
console.log(entry?.text()); // ["ann"]
