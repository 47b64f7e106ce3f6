import { Command } from "commander";
import { DEFAULT_DATA_DIRECTORY, DEFAULT_NODES, DEFAULT_PORT, LOCAL_HOST } from "../../ec2-node/defaults.ts";
import { dropVariables } from "../node/node-variables.ts";
import { ALLOW_ORIGIN_HELP, append, HOST_NAME_HELP } from "../node/process-settings.ts";
import { forShell, refuseFlagsKeptByNpm, startLine } from "../start/start-line.ts";
import type { StartFlags } from "../start/start-options.ts";
import { readStartOptions } from "../start/start-options.ts";
import { nodeCommand } from "./node-command.ts";

/** `raft-lite start`: runs a cluster on this machine, each node in a process of its own. */
export function startCommand(): Command {
  const start: Command = new Command("start")
    .description("run a cluster on this machine; CTRL+C stops all of it")
    .option("--nodes <count>", "how many nodes, 1 to 9", String(DEFAULT_NODES))
    .option("--port <port>", "port of the first node; the others use the next ports", String(DEFAULT_PORT))
    .option("--data-dir <dir>", "where the nodes keep their state", DEFAULT_DATA_DIRECTORY)
    .option("--host <host>", "address to listen on", LOCAL_HOST)
    .option("--allow-origin <list>", ALLOW_ORIGIN_HELP, append)
    .option("--host-name <list>", HOST_NAME_HELP, append)
    .option(
      "--lab-timing",
      "use the lab's timing: heartbeat 50, election timeout 150-300, also for the first election",
    )
    .option(
      "--trace <dir|off>",
      "the directory of the recordings that verify checks, or off (default: in the data directory)",
    )
    .option("--verbose", "log every event and every entry")
    .action(async (flags: StartFlags) => {
      const options = readStartOptions({ ...flags, dataDir: forShell(flags.dataDir) });
      dropVariables(nodeCommand(), "start");
      // Imported lazily, so that other commands do not load the server.
      const { runStartProcess } = await import("../start/start-process.ts");
      process.exitCode = await runStartProcess(options, (changes) => startLine(start, changes));
    });
  return refuseFlagsKeptByNpm(start);
}
