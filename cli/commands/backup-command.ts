import type { Command } from "commander";
import { usageError } from "../../shared/config/usage-error.ts";
import { fetchBackup } from "../backup/fetch-backup.ts";
import { openOutputPipe } from "../backup/pipes.ts";
import { print } from "../support/output.ts";
import { readToken, TOKEN_FLAG } from "../support/secrets.ts";
import { onStopSignals } from "../support/stop-signals.ts";
import { callingCommand, DEFAULT_URL, readNodeUrl } from "../support/trusted-ca.ts";

interface BackupFlags {
  readonly url?: string;
  readonly dataDir?: string;
  readonly tokenFile?: string;
  readonly force?: boolean;
}

/** `raft-lite backup`: a consistent copy of a running cluster, or of a stopped node, in one file. */
export function backupCommand(): Command {
  return callingCommand("backup")
    .description("write a consistent copy of all data to a file, while the cluster goes on")
    .argument("<file>", "the file to write; - for standard output")
    .option("--url <url>", `any node of the cluster (default: ${DEFAULT_URL})`)
    .option("--data-dir <dir>", "read the data directory of a stopped node instead")
    .option(...TOKEN_FLAG)
    .option("--force", "replace the file if it exists")
    .action(async (file: string, flags: BackupFlags) => {
      if (file === "") throw usageError("the name of the file is empty");
      if (flags.url !== undefined && flags.dataDir !== undefined)
        throw usageError("--url asks a running node, and --data-dir reads a stopped one: give one of them");
      const url = readNodeUrl("--url", flags.url ?? DEFAULT_URL);
      const token = readToken(flags.tokenFile);
      const pipe = openOutputPipe(file);
      // The unfinished file is removed at the exit.
      onStopSignals(() => process.exit(1));
      // Loaded now, so that the other commands start without it.
      const { backUpDirectory } = await import("../backup/stopped-node.ts");
      const { writeBackup } = await import("../backup/write-backup.ts");
      const options = { replace: flags.force === true };
      const { keys, bytes, index, term } =
        flags.dataDir === undefined
          ? await writeBackup(pipe ?? file, () => fetchBackup(url, token), options)
          : await backUpDirectory(pipe ?? file, flags.dataDir, options);
      const counted = keys === null ? "" : `${keys} keys, `;
      const summary = `${file}: ${counted}${bytes} bytes, index ${index}, term ${term}`;
      print([summary], pipe === null ? process.stdout : process.stderr);
    });
}
