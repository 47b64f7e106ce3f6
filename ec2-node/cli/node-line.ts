import type { Command } from "commander";
import { commandLine } from "./shell-text.ts";

/** Values of flags, by their long names. null: the flag is left out. */
export type Changes = Readonly<Record<string, string | number | null>>;

/** The line with which this `node` command was started, with these changes, to be pasted into a shell. */
export function nodeLine(command: Command, changes: Changes): string {
  const flags = command.options.flatMap((option) => {
    const [flag, name] = [option.long!, option.attributeName()];
    const given = command.getOptionValueSource(name) === "default" ? null : command.getOptionValue(name);
    const values: unknown[] = [(flag in changes ? changes[flag] : given) ?? []].flat();
    return values.flatMap((value) => (value === true ? [flag] : [flag, String(value)]));
  });
  // A variable would bring back a flag that is left out. --join overrules RAFT_PEERS.
  const unset = command.options.flatMap(({ long, envVar }) => {
    const isLeftOut = !flags.includes(long!) && !(long === "--peers" && flags.includes("--join"));
    return isLeftOut && process.env[envVar!] ? envVar! : [];
  });
  return withoutVariables(unset) + commandLine(["node", ...flags]);
}

function withoutVariables(names: readonly string[]): string {
  if (process.platform === "win32") return names.map((name) => `set "${name}=" && `).join("");
  return names.length === 0 ? "" : `env ${names.map((name) => `-u ${name} `).join("")}`;
}
