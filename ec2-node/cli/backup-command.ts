import type { Command } from "commander";
import { usageError } from "../../shared/config/usage-error.ts";
import { printable } from "../../shared/printable.ts";
import { DEFAULT_PORT, LOCAL_HOST } from "../defaults.ts";
import { readSecretFile } from "./secrets.ts";
import { onStopSignals } from "./stop-signals.ts";
import { callingCommand, readNodeUrl } from "./trusted-ca.ts";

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
    .argument("<file>", "the file to write")
    .option("--url <url>", `any node of the cluster (default: ${LOCAL_HOST}:${DEFAULT_PORT})`)
    .option("--data-dir <dir>", "read the data directory of a stopped node instead")
    .option("--token-file <file>", "the token that the clients' routes ask for")
    .option("--force", "replace the file if it exists")
    .action(async (file: string, flags: BackupFlags) => {
      if (file === "") throw usageError("the name of the file is empty");
      if (file === "-") throw usageError("- is no file; for a pipe use curl -f http://HOST:PORT/v1/backup");
      if (flags.url !== undefined && flags.dataDir !== undefined)
        throw usageError("--url asks a running node, and --data-dir reads a stopped one: give one of them");
      const url = readNodeUrl("--url", flags.url ?? `${LOCAL_HOST}:${DEFAULT_PORT}`);
      const token = flags.tokenFile === undefined ? null : readSecretFile("--token-file", flags.tokenFile);
      // What is not finished is removed at the exit.
      const stop = () => process.exit(1);
      onStopSignals(stop, stop);
      // Loaded now, so that the other commands start without it.
      const { backUpNode, backUpDirectory } = await import("../backup/back-up.ts");
      const options = { replace: flags.force === true };
      const { keys, bytes, index, term } =
        flags.dataDir === undefined
          ? await backUpNode(file, url, token, options)
          : await backUpDirectory(file, flags.dataDir, options);
      const counted = keys === null ? "" : `${keys} keys, `;
      process.stdout.write(printable(`${file}: ${counted}${bytes} bytes, index ${index}, term ${term}`));
      process.stdout.write("\n");
    });
}
