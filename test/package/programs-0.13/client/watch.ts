import { createClient } from "raft-lite/client/node";

const client = createClient({
  nodes: ["http://127.0.0.1:8000", "http://127.0.0.1:8001", "http://127.0.0.1:8002"],
});

await client.put("config", "red");
for await (const { entry } of client.watch("config")) {
  console.log(entry?.text()); // red, then blue
  if (entry?.text() === "blue") break;
  await client.put("config", "blue", { cas: entry?.modifyIndex ?? 0 });
}
