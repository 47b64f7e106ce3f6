import { Command } from "commander";
import { DEFAULT_PORT, LOCAL_HOST } from "../../ec2-node/defaults.ts";
import { checkId, readUrl } from "../../ec2-node/options/checks.ts";
import { emptyDirectoryFor, hostOf, newId } from "../../ec2-node/restored/joiners.ts";
import { wholeNumber } from "../../shared/config/numbers.ts";
import { usageError } from "../../shared/config/usage-error.ts";
import { isLoopback } from "../../shared/util/loopback.ts";
import { openInputPipe } from "../backup/pipes.ts";
import { exactLine, SECRET_FILE, SHARE_SECRET } from "../node/node-line.ts";
import { onStopSignals } from "../support/process/stop-signals.ts";
import { print } from "../support/terminal/output.ts";
import { quoted, whereItRuns } from "../support/terminal/shell-text.ts";
import { nodeCommand } from "./node-command.ts";

const LAST_PORT = 65535;

interface RestoreFlags {
  readonly dataDir: string;
  readonly id: string;
  readonly port?: string;
  readonly advertise?: string;
}

/** `raft-lite restore`: makes a new cluster with one member from a backup. */
export function restoreCommand(): Command {
  return new Command("restore")
    .summary("restore a backup into a new cluster")
    .description("restore a backup into an empty data directory, creating a single-member cluster")
    .argument("<file>", "backup file (plain or gzipped), or - for standard input")
    .requiredOption("--data-dir <dir>", "an empty or new directory")
    .requiredOption("--id <id>", "ID of the new member")
    .option(
      "--port <port>",
      `port that the new member will listen on (default: the one in --advertise, or ${DEFAULT_PORT})`,
    )
    .option("--advertise <url>", "URL that other machines use to reach the new member")
    .action(async (file: string, flags: RestoreFlags) => {
      const { dataDir, id } = flags;
      checkId(id);
      if (dataDir === "") throw usageError("--data-dir is empty");
      const advertised = flags.advertise === undefined ? null : readUrl("--advertise", flags.advertise);
      const port = readPort(flags);
      const address = advertised ?? `http://${LOCAL_HOST}:${port}`;
      const pipe = openInputPipe(file);
      // Exit on a signal, so that the exit handler removes unfinished files.
      onStopSignals(() => process.exit(1));
      // Imported lazily, so that other commands do not load this module.
      const { restoreDirectory } = await import("../backup/restore-directory.ts");
      const { keys } = await restoreDirectory(pipe ?? file, { directory: dataDir, id, address });
      print(keys === null ? linesForProgram(flags, address) : linesForStore(keys, flags, port, address));
    });
}

/** Returns the port to listen on. An advertised URL that names no port belongs to a proxy. */
function readPort({ port, advertise = "" }: RestoreFlags): number {
  if (port !== undefined) return wholeNumber("--port", port, 1, LAST_PORT);
  return Number(/:(\d+)\/?$/.exec(advertise.trim())?.[1] ?? DEFAULT_PORT);
}

function linesForProgram({ id, dataDir }: RestoreFlags, address: string): string[] {
  return [
    `Restored a program's state. Start that program as node ${id} with data directory ${quoted(dataDir)}`,
    "Restore only this node, and start it without peers. " +
      `Start the other nodes with empty directories and have them join ${address}`,
  ];
}

/**
 * Returns instructions for growing the cluster to three nodes: on other machines if this node advertises an address,
 * otherwise on this machine.
 */
function linesForStore(keys: number, flags: RestoreFlags, port: number, address: string): string[] {
  const { id, dataDir, advertise } = flags;
  const node = nodeCommand();
  const isLocal = advertise === undefined || isLoopback(hostOf(address));
  const needsSecret = !isLocal && !process.env.RAFT_SECRET && !process.env.RAFT_SECRET_FILE;
  const line = (words: readonly string[]) =>
    exactLine(node, [...words, ...(needsSecret ? ["--secret-file", SECRET_FILE] : [])]);
  const own = [
    "--id",
    id,
    ...(flags.port === undefined && port === DEFAULT_PORT ? [] : ["--port", String(port)]),
    "--data-dir",
    dataDir,
  ];
  const start = line([...own, ...(advertise === undefined ? [] : ["--advertise", address])]);
  const taken = new Set([id]);
  const joining = [1, 2].map((step) => {
    const other = newId(taken);
    const otherPort = isLocal ? port + (port + 2 > LAST_PORT ? -step : step) : port;
    const directory = emptyDirectoryFor(other, { id, dataDirectory: dataDir });
    const words = ["--id", other, "--port", String(otherPort), "--data-dir", directory, "--join", address];
    return `  ${line(words)}`;
  });
  const where = isLocal
    ? `on other machines, replace ${hostOf(address)} with this machine's address, and add the same --secret-file to all three commands`
    : `run each command on its own machine${whereItRuns()}`;
  return [
    `Restored ${keys} keys.${needsSecret ? ` ${SHARE_SECRET}\n` : " "}Start the new cluster with: ${start}`,
    `Restore only this node. Then add two nodes with empty directories (${where}):`,
    ...joining,
    ...(address.startsWith("https:")
      ? ["Add --tls-cert, --tls-key and --tls-ca to each command, unless a proxy provides the TLS."]
      : []),
  ];
}
