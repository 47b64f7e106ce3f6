import { setTimeout as sleep } from "node:timers/promises";
import type { LogEntry } from "raft-lite";
import { createClient } from "raft-lite/client/node";
import { startNode } from "raft-lite/node-host";
import { KeyValueStore } from "raft-lite/store";

/** Extends the key-value store with a command of its own. */
class PingedStore extends KeyValueStore {
  wasPinged = false;

  override apply(entry: LogEntry) {
    if (entry.data.schema !== 200) return super.apply(entry);
    this.wasPinged = true;
    return "OK" as const;
  }

  override describe(schema: number, bytes: Uint8Array) {
    return schema === 200 ? "PING" : super.describe(schema, bytes);
  }
}

for (const key of ["a/1", "a/2"]) {
  await using node = await startNode({ id: "A", port: 0, dataDir: "store", stateMachine: new PingedStore() });
  const client = createClient({ nodes: [node.url] });
  await client.put(key, "kept");
  await client.put("a/brief", "gone", { expireInMs: 1000 });
  const { result } = await node.execute({ schema: 200, bytes: Uint8Array.of(1) });
  await (await client.lock("job")).release();
  while ((await client.get("a/brief")) !== null) await sleep(50);
  const keys: string[] = [];
  for await (const entry of client.scan("a/")) keys.push(entry.key);
  console.log(result, await node.read(({ wasPinged }) => wasPinged), keys.join());
}
