import { Command } from "commander";
import { wholeNumber } from "../../shared/config/numbers.ts";
import { usageError } from "../../shared/config/usage-error.ts";
import { DEFAULT_PORT, LOCAL_HOST } from "../defaults.ts";
import { checkId } from "./node-options.ts";
import { print } from "./output.ts";
import { commandLine, quoted } from "./shell-text.ts";
import { onStopSignals } from "./stop-signals.ts";

interface RestoreFlags {
  readonly dataDir: string;
  readonly id: string;
  readonly port?: string;
}

/** `raft-lite restore`: makes a new cluster with one member from a backup. */
export function restoreCommand(): Command {
  return new Command("restore")
    .description("fill an empty data directory from a backup, for a new cluster with one member")
    .argument("<file>", "what backup has written")
    .requiredOption("--data-dir <dir>", "the directory to fill: empty, or not there yet")
    .requiredOption("--id <id>", "name of the new member")
    .option("--port <port>", `port that the new member will listen on (default: ${DEFAULT_PORT})`)
    .action(async (file: string, { dataDir, id, port }: RestoreFlags) => {
      checkId(id);
      if (dataDir === "") throw usageError("--data-dir is empty");
      const portNumber = port === undefined ? DEFAULT_PORT : wholeNumber("--port", port, 1, 65535);
      const address = `http://${LOCAL_HOST}:${portNumber}`;
      // Unfinished files are removed at the exit.
      onStopSignals(() => process.exit(1));
      // Loaded now, so that the other commands start without it.
      const { restoreDirectory } = await import("../backup/restore-directory.ts");
      const { keys } = await restoreDirectory(file, { directory: dataDir, id, address });
      const portFlag = port === undefined ? [] : ["--port", port];
      const start = commandLine(["node", "--id", id, ...portFlag, "--data-dir", dataDir]);
      if (keys !== null) return print([`Restored ${keys} keys. Start the new cluster with: ${start}`]);
      const advice = `start that program as node ${id} with data directory ${quoted(dataDir)}`;
      print([`Restored the state of a program: ${advice}`]);
    });
}
