import { createClient } from "raft-lite/client/node";

const client = createClient({ nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"] });

async function attemptsThisMinute(user: string): Promise<number> {
  const entry = await client.update(`attempts/${user}`, (old) =>
    old ? String(Number(old.text()) + 1) : { value: "1", expireInMs: 60_000 },
  );
  return Number(entry?.text());
}

console.log(await attemptsThisMinute("ann")); // 1
console.log(await attemptsThisMinute("ann")); // 2
console.log((await client.get("attempts/ann"))?.expiresAt instanceof Date); // true
