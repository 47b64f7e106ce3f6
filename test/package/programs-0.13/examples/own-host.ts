// A whole host for Raft Lite: it gives the shared node a storage, a timer and a transport, and serves its fetch handler.
// Run each node with its id, its port and its peers:  node own-host.ts A 8000 http://127.0.0.1:8001 http://127.0.0.1:8002
import { randomInt } from "node:crypto";
import { DatabaseSync } from "node:sqlite";
import { createHandler } from "raft-lite/http";
import type { Timer, Transport } from "raft-lite/node";
import { defaultTimings, RaftNode, TransportError } from "raft-lite/node";
import { SqliteStorage } from "raft-lite/storage";
import { KeyValueStore } from "raft-lite/store";
import { serve } from "srvx";

const [id = "A", port = "8000", ...peers] = process.argv.slice(2);

/** Storage: the Durable Object API on SQLite. SQLite syncs each commit here, so the hooks have nothing to do. */
class FileStorage extends SqliteStorage {
  async sync(): Promise<void> {}
  protected beforeUse(): void {}
  protected beforeWrite(): void {}
  protected afterStatement(): void {}
  protected afterCommit(): void {}
  protected afterRollback(): void {}
  protected explain = (error: unknown): unknown => error;
}
const database = new DatabaseSync(`${id}.sqlite`);
database.exec(
  "PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON",
);

/** Timer: one deadline, like an alarm. Each `set` replaces the last, and `wake` must not run early. */
let timeout: NodeJS.Timeout | undefined;
const timer: Timer = {
  set(at, wake) {
    timer.clear();
    const fire = () => (performance.now() < at ? timer.set(at, wake) : wake());
    if (at !== Number.POSITIVE_INFINITY)
      timeout = setTimeout(fire, Math.min(Math.max(0, at - performance.now()), 60_000));
  },
  clear: () => clearTimeout(timeout),
};

/** Transport: one POST for each RPC. It must not retry. */
const transport: Transport = {
  async post(address, body, timeoutMs) {
    try {
      const signal = AbortSignal.timeout(Math.ceil(timeoutMs));
      const response = await fetch(`${address}/raft`, { method: "POST", body: body as string, signal });
      return { status: response.status, body: await response.text() };
    } catch (cause) {
      throw new TransportError("broken", `no response from ${address}`, { cause });
    }
  },
};

const clock = { now: () => performance.now(), wallTime: Date.now };
const store = new KeyValueStore();
const node = await RaftNode.open({
  id,
  peers: peers.map((address) => ({ address, id: null })),
  advertise: null,
  fallbackAddress: () => `http://127.0.0.1:${port}`,
  timings: defaultTimings,
  storage: new FileStorage(database),
  stateMachine: store,
  host: { transport, timer, clock, defer: setImmediate, random32: () => randomInt(2 ** 32) },
  // After a storage error, the state in memory cannot be trusted.
  onFatal(error) {
    console.error(error);
    process.exit(1);
  },
});
node.start();
serve({ hostname: "127.0.0.1", port, fetch: createHandler(node, store), silent: true });
