import type { DurableStorage, LogEntry, StateMachine } from "raft-lite";

export class Total implements StateMachine {
  #storage!: DurableStorage;
  value = 0;
  // Tables to include in snapshots and backups.
  readonly stateTables = ["total"];

  // Called at startup and after installing a snapshot. The tables hold the state as of entry `applied`.
  open(storage: DurableStorage, applied: number) {
    this.#storage = storage;
    storage.sql.exec("CREATE TABLE IF NOT EXISTS total (id INTEGER PRIMARY KEY, value INTEGER NOT NULL)");
    this.value = storage.sql.exec<{ value: number }>("SELECT value FROM total").toArray()[0]?.value ?? 0;
  }

  // Called once for each command, in log order. If it throws, the node stops.
  apply({ data }: LogEntry) {
    return (this.value += data.bytes[0] ?? 0);
  }

  // Called periodically. Stores all changes since the last call.
  flush() {
    this.#storage.sql.exec("INSERT OR REPLACE INTO total (id, value) VALUES (1, ?)", this.value);
  }

  // Formats a command for /status and log output.
  describe(schema: number, bytes: Uint8Array) {
    return `ADD ${bytes[0]}`;
  }
}
