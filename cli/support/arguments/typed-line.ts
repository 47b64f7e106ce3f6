import type { Command } from "commander";
import { withHyphens } from "./typed-words.ts";

/** A command line, sorted into flags and values before commander acts on any of them. */
export interface TypedLine {
  /** The innermost command that the line names. */
  readonly command: Command;
  /** All arguments. In flags, typographic dashes are replaced by hyphens. */
  readonly words: readonly string[];
  /** The command's own arguments before any `--`. */
  readonly operands: readonly string[];
  /** Each flag before any `--`, with the number of operands before it. */
  readonly flags: readonly { readonly name: string; readonly after: number }[];
}

export const HELP_FLAGS: readonly string[] = ["-h", "--help"];

export function readLine(program: Command, argv: readonly string[]): TypedLine {
  let command = program;
  const options = [...program.options];
  const words = [...argv];
  const operands: string[] = [];
  const flags: { name: string; after: number }[] = [];
  const asFlags = withHyphens(argv);
  for (let at = 0; at < argv.length && argv[at] !== "--"; at++) {
    const [word, flag] = [argv[at]!, asFlags[at]!];
    const name = flag.split("=")[0]!;
    const option = options.find(({ short, long }) => name === short || name === long);
    const isKnown = option !== undefined || HELP_FLAGS.includes(name);
    if (/^-[^\d.]/.test(isKnown || !takes(command, "key", "prefix", "command") ? flag : word)) {
      words[at] = flag;
      flags.push({ name, after: operands.length });
      if (option?.required && name === flag) at++;
      continue;
    }
    const named = command.commands.find((one) => [one.name(), ...one.aliases()].includes(word));
    if (named === undefined || operands.length > 0) operands.push(word);
    else {
      command = named;
      options.push(...named.options);
    }
  }
  return { command, words, operands, flags };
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
