import type { Command } from "commander";
import { commandLine } from "../support/terminal/shell-text.ts";

/** Values of flags, by their long names. true: a flag without a value. null: the flag is omitted. */
export type Changes = Readonly<Record<string, string | number | true | null>>;

/** The flags that say where a node is, and in which cluster. */
const PLACE_FLAGS =
  "--port --client-port --advertise --trace --peers --auto-join --join --replace --learner".split(" ");

/** The `--secret-file` of printed commands for several machines. Without a secret, a node refuses to be joined from another machine. */
export const SECRET_FILE = "secret";
export const SHARE_SECRET = `First put the same cluster secret in the file "${SECRET_FILE}" on each machine. "openssl rand -hex 32" generates one.`;

/** Returns the shell command that started this node, with `changes` applied to its flags. */
export function nodeLine(command: Command, changes: Changes): string {
  return exactLine(command, changedFlags(command, changes));
}

/** Returns a command's flags as arguments, with `changes` applied. */
export function changedFlags(command: Command, changes: Changes): string[] {
  return command.options.flatMap((option) => {
    const [flag, name] = [option.long!, option.attributeName()];
    const given = command.getOptionValueSource(name) === "default" ? null : command.getOptionValue(name);
    const values: unknown[] = [(flag in changes ? changes[flag] : given) ?? []].flat();
    return values.flatMap((value) => (value === true ? [flag] : [flag, String(value)]));
  });
}

/**
 * Returns a shell command that runs `node` with exactly these address and membership flags (PLACE_FLAGS). The command unsets
 * environment variables, such as RAFT_PEERS, that would add others.
 */
export function exactLine(node: Command, flags: readonly string[]): string {
  const unset = node.options.flatMap(({ long, envVar }) => {
    const isOverruled = flags.includes(long!) || (long === "--peers" && flags.includes("--join"));
    return PLACE_FLAGS.includes(long!) && !isOverruled && process.env[envVar!] !== undefined ? envVar! : [];
  });
  const line = commandLine(["node", ...flags]);
  if (process.platform === "win32") return unset.map((name) => `set "${name}=" && `).join("") + line;
  return unset.length === 0 ? line : `env ${unset.map((name) => `-u ${name} `).join("")}${line}`;
}
