import { readFileSync, writeSync } from "node:fs";
import { setImmediate as nextTurn } from "node:timers/promises";
import { openOutputPipe } from "../../../cli/backup/pipes.ts";
import { restoreDirectory } from "../../../cli/backup/restore-directory.ts";
import { writeBackup } from "../../../cli/backup/write-backup.ts";
import { makeDataDirectory } from "../../../ec2-node/disk/data-directory.ts";
import { MAX_UNSYNCED } from "../../../ec2-node/disk/log-damage.ts";
import { openNodeStorage } from "../../../ec2-node/disk/storage.ts";

/** Performs each durable operation once, in the working directory, for system-calls.test.ts. Its argument is a backup. */

/** Marks in the trace that a step begins, and so that the previous one has returned. */
const step = (name: string) => writeSync(2, `step: ${name}\n`);

const LIMIT = 100_000;
const backup = process.argv[2]!;

step("directory");
makeDataDirectory("parent/data");
step("create");
const storage = openNodeStorage("parent/data", { walLimitBytes: LIMIT });
const write = (bytes = 1) => storage.sql.exec("INSERT INTO t VALUES (zeroblob(?))", bytes);
step("table");
storage.sql.exec("CREATE TABLE t (v)");
await storage.sync();

step("commit");
write();
await storage.sync();

step("unsynced limit");
for (let n = 0; n <= MAX_UNSYNCED; n++) write();
await storage.sync();

step("checkpoint");
write(LIMIT);
await storage.sync();

step("interrupted checkpoint");
write(LIMIT);
const size = storage.fileSize;
const interrupted = storage.sync();
while (storage.fileSize === size) await nextTurn();
write();
await interrupted;
await storage.sync();

step("overdue checkpoint");
write(4 * LIMIT);
const overdue = storage.sync();
write();
await overdue;

step("lock");
write();
storage.keepPosixLock();
const relocked = Promise.withResolvers<void>();
storage.keepPosixLock = relocked.resolve;
// Closing any descriptor of the database releases SQLite's lock.
readFileSync("parent/data/raft.sqlite");
// The storage's timers do not keep the process alive.
const alive = setTimeout(relocked.reject, 60_000);
await relocked.promise;
clearTimeout(alive);

step("close");
write();
await storage.close();

step("backup");
await writeBackup("backup", () => [readFileSync(backup)], { replace: false });
step("redirected backup");
await writeBackup(openOutputPipe("-")!, () => [readFileSync(backup)], { replace: false });
step("restore");
await restoreDirectory(backup, { directory: "restored", id: "N", address: "http://127.0.0.1:1" });

step("reopen");
const reopened = openNodeStorage("parent/data", { walLimitBytes: LIMIT });
step("write after a checkpoint");
for (const bytes of [LIMIT, 1]) {
  reopened.sql.exec("INSERT INTO t VALUES (zeroblob(?))", bytes);
  await reopened.sync();
}
step("exit");
