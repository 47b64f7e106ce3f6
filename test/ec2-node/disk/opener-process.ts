import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { openNodeStorage } from "../../../ec2-node/disk/storage.ts";
import type { RaftLiteError } from "../../../shared/errors.ts";

/** Opens and closes the given data directory, and prints the result. The mode `earlier` uses only SQLite's lock. */
const [directory, how] = process.argv.slice(2) as [string, string];

try {
  if (how === "earlier") {
    using database = new DatabaseSync(join(directory, "raft.sqlite"));
    database.exec("PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE; INSERT INTO t VALUES (0); COMMIT");
    writeFileSync(join(directory, "raft.pid"), `${process.pid}\n`);
  } else await openNodeStorage(directory).close();
  console.log("opened");
} catch (error) {
  console.log(how === "earlier" ? "refused" : (error as RaftLiteError).code);
}
