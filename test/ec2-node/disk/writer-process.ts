import { writeSync } from "node:fs";
import { openNodeStorage } from "../../../ec2-node/disk/storage.ts";
import type { FileSyncs } from "../../../ec2-node/disk/write-ahead-log.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import { LogStore } from "../../../shared/storage/log-store.ts";
import { command } from "../../shared/storage/entries.ts";
import { SHORT_WAL } from "../../shared/storage/support.ts";

/**
 * Appends to the given data directory, and prints the last durable index at the start and after every sync. The second
 * argument selects a failure. With `fail`, the sync after one entry fails and the process exits normally. With `fail and
 * throw`, it exits with an uncaught error. With `fail at once`, the first sync during startup fails.
 */
const [directory, mode] = process.argv.slice(2) as [string, string | undefined];
const print = (line: string | number): void => void writeSync(1, `${line}\n`);

try {
  const files: FileSyncs = {
    fdatasync: () => Promise.reject(new Error("no")),
    fdatasyncNow: () => {
      if (mode === "fail at once") throw new Error("no");
    },
    rewrite: () => {},
  };
  const storage = openNodeStorage(directory, { ...SHORT_WAL, ...(mode !== undefined && { files }) });
  const log = LogStore.open(storage, { id: "A", mintStoreId: () => "store-1" });
  if (log.hardState.term === 0) storage.transactionSync(() => log.saveHardState({ term: 1, votedFor: "A" }));
  if (mode !== undefined) {
    storage.transactionSync(() => log.append([command(1, 1)]));
    await storage.sync().catch((error: RaftLiteError) => {
      print(`failed ${error.code}`);
      if (mode !== "fail and throw") return;
      setImmediate(() => {
        throw error;
      });
    });
  } else {
    await storage.sync();
    print(log.lastIndex);
    for (;;) {
      const entries = [1, 2, 3].map((offset) => command(log.lastIndex + offset, 1, new Uint8Array(700)));
      storage.transactionSync(() => log.append(entries));
      await storage.sync();
      print(log.lastIndex);
    }
  }
} catch (error) {
  print(error instanceof RaftLiteError ? `refused ${error.code}` : String(error));
}
