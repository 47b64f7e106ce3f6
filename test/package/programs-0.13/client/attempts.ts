import { createClient } from "raft-lite/client/node";

const client = createClient({
  nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"],
});

async function mayLogIn(user: string): Promise<boolean> {
  return (await client.increment(`tries/${user}`, { expireInMs: 60_000 })) <= 2;
}

for (let i = 0; i < 3; i++) console.log(await mayLogIn("ann")); // true, then true, then false
