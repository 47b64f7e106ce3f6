import type { Command } from "commander";

/** Returns the command and all commands below it. */
export function withSubcommands(command: Command): Command[] {
  return [command, ...command.commands.flatMap(withSubcommands)];
}

/** Whether the command has an argument with one of these names. */
export function takes(command: Command, ...names: readonly string[]): boolean {
  return command.registeredArguments.some((argument) => names.includes(argument.name()));
}

/** Whether the command or its parent has this option. */
export function hasOption(command: Command, name: string): boolean {
  return [command, command.parent].some((one) => one?.options.some(({ long }) => long === name));
}

/** Returns the subcommand names after `raft-lite`, such as `ec2` and `up`. */
export function pathOf(command: Command): string[] {
  return command.parent === null ? [] : [...pathOf(command.parent), command.name()];
}
