import { randomInt } from "node:crypto";
import { DatabaseSync } from "node:sqlite";
import { RaftNode } from "../../shared/node/node.ts";
import { defaultTimings } from "../../shared/replica/defaults.ts";
import type { Clock } from "../../shared/replica/ports.ts";
import { TransportError } from "../../shared/replica/ports.ts";
import { TimeoutTimer } from "../../shared/replica/timeout-timer.ts";
import { SESSION_SCHEMA } from "../../shared/storage/entry.ts";
import { SqliteStorage } from "../../shared/storage/sqlite.ts";
import { encodeSessionCommand } from "../../shared/store/commands/session-command.ts";
import { TICK_MS } from "../../shared/store/expiry/key-expiry.ts";
import { KeyValueStore } from "../../shared/store/key-value-store.ts";
import { delayTimer } from "../../shared/store/locks/session-timers.ts";
import { expiriesOf } from "../../shared/store/store-kind.ts";
import { afterDelay, realNow } from "./real-time.ts";

/** The node's name in messages. Nothing connects to it. */
export const NODE_URL = "http://test-store.invalid";
const REQUEST = { timeoutMs: 60_000, forward: true };

/** A cluster of one member, whose wall clock can be moved. */
export interface MemoryNode {
  readonly raft: RaftNode;
  readonly store: KeyValueStore;
  advance(ms: number): Promise<void>;
  /** Resolves when the node has deleted the keys that expired by its last tick. */
  deleteExpired(): Promise<void>;
  /** Ends a session and its lock-delay in one entry, which precedes all later requests and is applied after this call returns. */
  expireSession(id: string): Promise<unknown>;
  close(): void;
}

/** A database in memory has nothing to sync, and no disk that can fail. */
class MemoryStorage extends SqliteStorage {
  async sync(): Promise<void> {}
  protected beforeUse(): void {}
  protected beforeWrite(): void {}
  protected afterStatement(): void {}
  protected afterCommit(): void {}
  protected afterRollback(): void {}
  protected explain(error: unknown): unknown {
    return error;
  }
}

/** Resolves when the node leads. */
export async function startMemoryNode(onFatal: (error: unknown) => void): Promise<MemoryNode> {
  let aheadMs = 0;
  const clock: Clock = { now: realNow, wallTime: () => Date.now() + Math.round(aheadMs) };
  const database = new DatabaseSync(":memory:");
  database.exec("PRAGMA temp_store = MEMORY");
  const store = new KeyValueStore();
  const expiries = expiriesOf(store)!;
  const raft = await RaftNode.open({
    id: "A",
    peers: [],
    advertise: NODE_URL,
    fallbackAddress: () => NODE_URL,
    timings: defaultTimings,
    storage: new MemoryStorage(database),
    stateMachine: store,
    host: {
      clock,
      timer: new TimeoutTimer(clock, afterDelay, afterDelay),
      transport: { post: () => Promise.reject(new TransportError("refused", "a test store has no peers")) },
      // With microtasks, a request ends before the next fake timer fires. That timer is often the request's own timeout.
      defer: (task) => void Promise.resolve().then(task),
      random32: () => randomInt(2 ** 32),
    },
    onFatal,
  });
  raft.start();
  await raft.read(REQUEST);

  const hasKeyDueAt = (time: number): boolean => (expiries.nextAt ?? Number.POSITIVE_INFINITY) <= time;
  async function deleteExpired(): Promise<void> {
    // Each read makes the node take a turn, in which it notices the time.
    while (hasKeyDueAt(Math.floor(clock.wallTime() / TICK_MS) * TICK_MS)) await raft.read(REQUEST);
  }
  return {
    raft,
    store,
    deleteExpired,
    advance(ms) {
      aheadMs += ms;
      const now = clock.wallTime();
      // The node deletes keys only at whole ticks.
      if (hasKeyDueAt(now)) aheadMs += Math.ceil(now / TICK_MS) * TICK_MS - now;
      return deleteExpired();
    },
    expireSession(id) {
      const command = encodeSessionCommand({ type: "expire", timers: [id, delayTimer(id)] });
      return raft.execute(SESSION_SCHEMA, command, REQUEST);
    },
    close() {
      raft.halt();
      store.close();
      database.close();
    },
  };
}
