import { createClient } from "raft-lite/client/node";

const client = createClient({
  nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"],
});

await client.put("code/ann", "4711", { expireInMs: 300_000 });

async function redeem(user: string, code: string): Promise<boolean> {
  return (await client.take(`code/${user}`))?.text() === code;
}

console.log(await redeem("ann", "4711")); // true
console.log(await redeem("ann", "4711")); // false
