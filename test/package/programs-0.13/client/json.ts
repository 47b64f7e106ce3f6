import { createClient } from "raft-lite/client/node";

const client = createClient({
  nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"],
});

import { z } from "zod";

const Flags = z.object({ beta: z.boolean() });

await client.putJson("flags", { beta: true });
const flags = (await client.get("flags"))?.json(Flags);
console.log(flags?.beta); // true
