import { createClient } from "raft-lite/client/node";

const client = createClient({ nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"] });

await client.put("code/ann", "4711", { expireInMs: 300_000 });

async function redeem(user: string, code: string): Promise<boolean> {
  const entry = await client.get(`code/${user}`);
  if (entry?.text() !== code) return false;
  // Deletion can lag, so check the expiry time.
  if (!entry.expiresAt || entry.expiresAt <= new Date()) return false;
  // modifyIndex is 0 if the code has since expired or been redeemed.
  const { ok, modifyIndex } = await client.delete(entry.key, { cas: entry.modifyIndex });
  return ok && modifyIndex > 0;
}

console.log((await client.get("code/ann"))?.expiresAt instanceof Date); // true
console.log(await redeem("ann", "4711")); // true
console.log(await redeem("ann", "4711")); // false
