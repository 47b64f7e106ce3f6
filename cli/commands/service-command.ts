import { existsSync, realpathSync } from "node:fs";
import { userInfo } from "node:os";
import { dirname, join, resolve } from "node:path";
import type { Command, Option } from "commander";
import { usageError } from "../../shared/config/usage-error.ts";
import { namingVariables } from "../node/node-variables.ts";
import type { NodeFlags, ProcessSettings } from "../node/process-settings.ts";
import { readProcessSettings } from "../node/process-settings.ts";
import { preparations } from "../service/preparations.ts";
import type { Service } from "../service/unit.ts";
import { SERVICE_USER, unitText } from "../service/unit.ts";
import { nodeCommand } from "./node-command.ts";

const FIRST_UNPRIVILEGED_PORT = 1024;

/** `raft-lite service`: prints a systemd unit that runs `node` with the same flags. Changes nothing. */
export function serviceCommand(): Command {
  const command = nodeCommand();
  const ofNode = [...command.options];
  return command
    .name("service")
    .summary("print a systemd unit for a node")
    .description("print a hardened systemd unit that runs a node with these flags")
    .option(
      "--user <name>",
      `user to run the node as (default: the current user, or ${SERVICE_USER} if you are root)`,
    )
    .action((flags: NodeFlags & { readonly user?: string }) => {
      if (process.platform === "win32")
        throw usageError(
          "service generates a systemd unit and is not supported on Windows; run it on the target Linux machine",
        );
      const options = namingVariables(command, () => readProcessSettings(flags, process.env));
      checkForService(options);
      command.setOptionValueWithSource("dataDir", options.dataDirectory, "cli");
      const user = readUser(flags.user);
      const service = { id: options.id, user, ...program(), ...passedOn(command, ofNode) };
      process.stdout.write(unitText(service));
      for (const line of preparations(service)) process.stderr.write(`${line}\n`);
    });
}

function checkForService(settings: ProcessSettings): void {
  const { id, joins, port, clientPort, secret, secretFile, auditLog = "-", dataDirectory } = settings;
  if (auditLog !== "-" && resolve(auditLog, "..") !== resolve(dataDirectory)) {
    throw usageError(
      "--audit-log: the service can write only to its data directory; " +
        `pass ${resolve(dataDirectory, "audit.log")}, or - for the journal`,
    );
  }
  if (joins?.replaces === id) {
    throw usageError(
      `--replace ${id}: the service would replace its own member whenever its disk is missing; ` +
        "run the node command once with these flags, then generate the unit without --replace",
    );
  }
  if (secret !== null && secretFile === undefined) {
    throw usageError(
      "cannot put RAFT_SECRET in a unit file, which all users can read; pass --secret-file instead",
    );
  }
  for (const [flag, value] of Object.entries({ "--port": port, "--client-port": clientPort })) {
    if (value === null || value >= FIRST_UNPRIVILEGED_PORT) continue;
    throw usageError(
      `${flag}: the service runs unprivileged and needs a fixed port of ${FIRST_UNPRIVILEGED_PORT} or higher`,
    );
  }
}

function readUser(given: string | undefined): string {
  const user = given ?? (process.getuid?.() === 0 ? SERVICE_USER : userInfo().username);
  if (/^[a-z_][\w.@-]*$/i.test(user)) return user;
  throw usageError(`--user: "${user}" is not a valid user name`);
}

/** Returns the paths of the running Node binary, of this script, and of their libraries. */
function program(): Pick<Service, "node" | "script" | "libraries"> {
  const script = realpathSync(process.argv[1]!);
  // For an installed package, use the whole enclosing node_modules directory, because the dependencies are there.
  const root = /^.*?\/node_modules(?=\/)/.exec(script)?.[0] ?? dirname(dirname(script));
  const libraries = [root, join(root, "node_modules"), resolve(process.execPath, "../../lib")];
  return { node: process.execPath, script, libraries: libraries.filter((path) => existsSync(path)) };
}

/**
 * Returns the given flags for the systemd unit, with paths made absolute. Also returns the files that the node reads and the
 * directories that it writes. Their flags are recognised by the placeholders `<file>` and `<dir>`.
 */
function passedOn(command: Command, options: readonly Option[]) {
  const flags: string[] = [];
  const files: string[] = [];
  const directories: string[] = [];
  for (const option of options) {
    const name = option.attributeName();
    if (command.getOptionValueSource(name) === "default") continue;
    const paths = option.flags.includes("<file") ? files : option.flags.includes("<dir") ? directories : null;
    for (const value of [command.getOptionValue(name) ?? []].flat()) {
      flags.push(option.long!);
      if (typeof value !== "string") continue;
      const isPath = paths !== null && !option.flags.endsWith(`|${value}>`);
      flags.push(isPath ? resolve(value) : value);
      // The audit log need not exist yet, and is in the data directory.
      if (isPath && name !== "auditLog") paths.push(resolve(value));
    }
  }
  return { flags, files, directories };
}
