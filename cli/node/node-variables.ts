import type { Option } from "commander";
import { Command } from "commander";
import { parseTimings } from "../../shared/config/timings.ts";
import { isUsageError, usageError } from "../../shared/config/usage-error.ts";
import { defaultTimings } from "../../shared/replica/defaults.ts";
import { warn } from "../../shared/text/warn.ts";
import {
  essentialMisses,
  refuseEssentialMisses,
  warnOfMisspeltVariables,
} from "../support/arguments/misspelt-variables.ts";
import { variableText } from "../support/arguments/variables.ts";
import { commandLine } from "../support/terminal/shell-text.ts";
import type { NodeFlags } from "./process-settings.ts";

/** Flags that keep unauthorized callers out. */
const PROTECTIONS = ["--secret-file", "--token-file", "--tls-cert", "--tls-key", "--tls-ca"];
/**
 * Flags whose environment variable must not be empty. An empty value is probably a mistake, and the default would do harm:
 * an open node, a second cluster, or data outside its volume.
 */
const NEVER_EMPTY = [...PROTECTIONS, "--id", "--peers", "--join", "--host", "--data-dir"];

type GivenFlags = Partial<NodeFlags>;

/**
 * For each option: whether to ignore its environment variable, because a flag on the command line conflicts with it. For
 * example, `--join` overrides RAFT_PEERS.
 */
const CONFLICTS: { readonly [Name in keyof GivenFlags]: (typed: GivenFlags, all: GivenFlags) => unknown } = {
  peers: (typed) => typed.join ?? typed.replace ?? typed.learner,
  autoJoin: (typed) => typed.join ?? typed.replace ?? typed.learner,
  join: (typed) => typed.peers ?? typed.autoJoin,
  replace: (typed, all) => typed.peers ?? typed.autoJoin ?? (typed.learner && all.replace !== all.id),
  learner: (typed, all) =>
    typed.peers ?? typed.autoJoin ?? (typed.replace !== undefined && all.replace !== all.id),
  port: (typed, all) => typed.clientPort === all.port && all.port !== "0",
  clientPort: (typed, all) => typed.port === all.clientPort && all.port !== "0",
  heartbeat: (typed, all) => typed.labTiming ?? (typed.electionTimeout && !timingsFit(all)),
  electionTimeout: (typed, all) => typed.labTiming ?? (typed.heartbeat && !timingsFit(all)),
};

/** A command whose flags can also be set by environment variables, such as `--data-dir` by RAFT_DATA_DIR. */
export class CommandWithVariables extends Command {
  constructor(name: string) {
    super(name);
    this.hook("preAction", readVariables);
  }

  override addOption(option: Option): this {
    return super.addOption(option.env(`RAFT_${option.name().toUpperCase().replaceAll("-", "_")}`));
  }
}

/**
 * Corrects the options that commander has read from environment variables. Commander treats an empty variable as a value,
 * and any text as true for a boolean flag.
 */
function readVariables(command: Command): void {
  refuseEssentialMisses(command);
  const unset = (option: Option) =>
    command.setOptionValueWithSource(option.attributeName(), option.defaultValue, "default");
  const empty = fromVariables(command).filter(({ envVar }) => process.env[envVar!]!.trim() === "");
  for (const option of fromVariables(command)) {
    const value = readVariable(option);
    if (value === undefined) unset(option);
    else command.setOptionValueWithSource(option.attributeName(), value, "env");
  }
  const all: GivenFlags = { ...command.opts() };
  for (const { long, envVar } of empty) {
    // Allow an empty RAFT_PEERS or RAFT_JOIN if the other is set, because an environment file for all nodes may list both.
    const hasOther = (long === "--peers" || long === "--join") && (all.peers ?? all.join);
    if (NEVER_EMPTY.includes(long!) && !hasOther)
      throw usageError(`${envVar} is empty; set a value or unset it`);
  }
  const typed = Object.fromEntries(
    Object.entries(all).filter(([name]) => command.getOptionValueSource(name) === "cli"),
  );
  for (const option of fromVariables(command))
    if (CONFLICTS[option.attributeName() as keyof GivenFlags]?.(typed, all)) unset(option);
  const noAuth = fromVariables(command).find(({ long }) => long === "--no-auth");
  if (noAuth !== undefined && all.tokenFile !== undefined)
    unset(noAuth).setOptionValue("overridesNoAuth", true);
  // A RAFT_LOG_LEVEL that was meant for another program must not stop the node.
  const level = fromVariables(command).find(({ long }) => long === "--log-level");
  if (level !== undefined && all.logLevel !== "info" && all.logLevel !== "notice") {
    warn(`RAFT_LOG_LEVEL is ${JSON.stringify(all.logLevel)}, and is ignored: set it to info or notice`);
    unset(level);
  }
  // Accept RAFT_LOG=verbose, as nodes on Cloudflare Workers do.
  if (all.log === "verbose" && typed.log === undefined)
    command.setOptionValueWithSource("log", "text", "env").setOptionValueWithSource("verbose", true, "env");
}

/** Returns the value of an option's environment variable, or undefined if it counts as unset. Throws usage errors. */
function readVariable(option: Option): string | string[] | true | undefined {
  const name = option.envVar!;
  const text = variableText(name);
  if (text === undefined) return undefined;
  if (option.required) return option.parseArg ? [text] : text;
  if (/^(1|true|yes|on)$/i.test(text)) return true;
  if (/^(0|false|no|off)$/i.test(text)) return undefined;
  throw usageError(`${name} is ${JSON.stringify(text)}: set it to true or false`);
}

function fromVariables(command: Command): Option[] {
  return command.options.filter((option) => command.getOptionValueSource(option.attributeName()) === "env");
}

function timingsFit(flags: GivenFlags): boolean {
  try {
    parseTimings(flags, defaultTimings, { heartbeat: "", election: "" });
    return true;
  } catch {
    return false;
  }
}

/** Calls `read`, and rewrites its usage errors to name the environment variable if a flag's value came from one. */
export function namingVariables<Result>(command: Command, read: () => Result): Result {
  try {
    return read();
  } catch (error) {
    if (!isUsageError(error)) throw error;
    const variables = new Map(fromVariables(command).map(({ long, envVar }) => [long, envVar]));
    throw usageError(error.message.replace(/--[a-z-]+/g, (flag) => variables.get(flag) ?? flag));
  }
}

/**
 * Deletes the environment variables that configure `raft-lite node`, so that the nodes of `starter` (such as `lab`) do not
 * inherit them. Throws a usage error for a security variable such as RAFT_TOKEN_FILE, because the user would wrongly believe
 * the nodes to be protected.
 */
export function dropVariables(node: Command, starter: string): void {
  warnOfMisspeltVariables(node);
  // The correctly spelled variables would be dropped too.
  for (const { name } of essentialMisses(node)) delete process.env[name];
  for (const { long, envVar } of node.options) {
    if (process.env[envVar!] !== undefined && PROTECTIONS.includes(long!))
      throw usageError(
        `${starter} does not read ${envVar}; run each node with \`${commandLine(["node"])}\`, or unset it`,
      );
    delete process.env[envVar!];
  }
}
