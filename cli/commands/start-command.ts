import { Command } from "commander";
import { DEFAULT_DATA_DIRECTORY, DEFAULT_NODES, DEFAULT_PORT, LOCAL_HOST } from "../../ec2-node/defaults.ts";
import { refuseProtectedInImage } from "../node/image.ts";
import { dropVariables } from "../node/node-variables.ts";
import { ALLOW_ORIGIN_HELP, append, HOST_NAME_HELP, noAuthOption } from "../node/process-settings.ts";
import { forShell, refuseFlagsKeptByNpm, startLine } from "../start/start-line.ts";
import type { StartFlags } from "../start/start-options.ts";
import { readStartOptions } from "../start/start-options.ts";
import { nodeCommand } from "./node-command.ts";

/** `raft-lite start`: runs a cluster on this machine, each node in a process of its own. */
export function startCommand(): Command {
  const start: Command = new Command("start")
    .summary("run a cluster on this machine")
    .description("run a cluster on this machine; Ctrl+C stops all nodes")
    .option("--nodes <count>", "number of nodes, from 1 to 9", String(DEFAULT_NODES))
    .option("--port <port>", "port of the first node; the others use consecutive ports", String(DEFAULT_PORT))
    .option("--data-dir <dir>", "directory for the nodes' data", DEFAULT_DATA_DIRECTORY)
    .option("--host <host>", "address to listen on; 0.0.0.0 and :: imply --no-auth", LOCAL_HOST)
    .addOption(noAuthOption())
    .option("--allow-origin <list>", ALLOW_ORIGIN_HELP, append)
    .option("--host-name <list>", HOST_NAME_HELP, append)
    .option(
      "--lab-timing",
      "use the lab's timing: 50 ms heartbeats and a 150-300 ms election timeout, even for the first election",
    )
    .option(
      "--trace <dir|off>",
      "directory for the recordings that verify checks, or off (default: inside the data directory)",
    )
    .option("--verbose", "log every event and every entry")
    .action(async (flags: StartFlags) => {
      const options = readStartOptions({ ...flags, dataDir: forShell(flags.dataDir) });
      if (options.isProtected)
        refuseProtectedInImage(process.env, "pass --no-auth to serve everyone who can reach it");
      dropVariables(nodeCommand(), "start");
      // Imported lazily, so that other commands do not load the server.
      const { runStartProcess } = await import("../start/start-process.ts");
      process.exitCode = await runStartProcess(options, (changes) => startLine(start, changes));
    });
  return refuseFlagsKeptByNpm(start);
}
