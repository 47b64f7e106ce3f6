import { setTimeout as sleep } from "node:timers/promises";
import { Command, CommanderError } from "commander";
import { isUsageError, usageError } from "../../../shared/config/usage-error.ts";
import { RELEASE } from "../../../shared/release.ts";
import { printable } from "../../../shared/text/printable.ts";
import { isSupervised } from "../process/supervision.ts";
import { printError } from "../terminal/output.ts";
import { commandLine } from "../terminal/shell-text.ts";
import { hasOption, pathOf, takes, withSubcommands } from "./command-tree.ts";
import { withFlagAdvice } from "./error-advice.ts";
import { examplesOf } from "./examples.ts";
import { warnOfMisspeltVariables } from "./misspelt-variables.ts";
import { checkPaths } from "./path-arguments.ts";
import { isFlag, joinPeerWords, withHyphens } from "./typed-words.ts";
import { meantBy } from "./usual-words.ts";

const WRONG_USAGE = 2;
/** How long to wait for output to drain before the process exits. Writes to pipes are asynchronous. */
const FLUSH_WITHIN_MS = 500;
const HELP_FLAGS = ["-h", "--help"];
const HYPHEN_ADVICE = "put -- before an argument that begins with a hyphen";
/** The flags with which the programs of other stores choose a server, as commander quotes them. */
const ADDRESS_FLAG = /'--?(endpoints?|http-addr|addr|address|host|port|server|nodes?)(=.*)?'/;

/** Runs this process's command line and ends the process with its exit code. */
export async function runProgram(commands: readonly Command[]): Promise<never> {
  const code = await runCommandLine(process.argv.slice(2), commands);
  await Promise.race([Promise.all([process.stdout, process.stderr].map(drained)), sleep(FLUSH_WITHIN_MS)]);
  // Exit explicitly, so that a leftover connection or timer does not keep the process alive.
  process.exit(code);
}

function drained(stream: NodeJS.WriteStream): Promise<void> {
  if (stream.destroyed || stream.writableLength === 0) return Promise.resolve();
  return new Promise((resolve) => {
    stream.once("error", () => resolve());
    stream.write("", () => resolve());
  });
}

/** Resolves with the exit code: 0 stopped or done, 1 failed, 2 wrong usage. */
async function runCommandLine(argv: readonly string[], commands: readonly Command[]): Promise<number> {
  const program = new Command("raft-lite")
    .description("A replicated log and key-value store built on Raft")
    .version(RELEASE)
    // Accept the program's options only before the subcommand. Otherwise -V would match any later argument, such as the
    // value -Verbose.
    .enablePositionalOptions()
    .commandsGroup("Help:")
    .helpCommand(true);
  const typed = commandLine([]);
  for (const command of commands) program.addCommand(command);
  const all = withSubcommands(program);
  const flags = all.flatMap(({ options }) => options).flatMap(({ short, long }) => [short, long]);
  const words = withHyphens(argv, [...flags, ...HELP_FLAGS]);
  program.hook("preAction", (_, command) => {
    // The paths of a supervised child come from its parent, which has checked them.
    if (!isSupervised()) checkPaths(command);
    if (command.name() === "lock") refuseLateFlag(command, words);
  });
  let innermost = program;
  for (const command of all) {
    command
      .hook("preSubcommand", (_, subcommand) => {
        innermost = subcommand;
        // A supervised child does not warn, because its parent has the same environment and has already warned.
        if (!isSupervised()) warnOfMisspeltVariables(subcommand);
      })
      .addHelpText("before", () => refuseAmbiguousHelp(command))
      .addHelpText("after", () => examplesOf(command))
      .exitOverride()
      .configureOutput({ outputError: (text, write) => write(errorText(withAdvice(text, command, typed))) })
      .showHelpAfterError(helpHint(command, typed));
  }
  try {
    await program.parseAsync(asksForVersion(words, all) ? ["--version"] : joinPeerWords(words), {
      from: "user",
    });
    return Number(process.exitCode ?? 0);
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : WRONG_USAGE;
    printError(withFlagAdvice(error, innermost));
    if (!isUsageError(error)) return 1;
    process.stderr.write(`${helpHint(innermost, typed)}\n`);
    return WRONG_USAGE;
  }
}

/**
 * Whether the command line requests the version. The flag counts only directly after a command's name. After
 * `kv put KEY --version`, printing the version would exit with 0, and a script would assume success.
 */
function asksForVersion(words: readonly string[], commands: readonly Command[]): boolean {
  if (words[0] === "version" || words[0] === "-v") return true;
  return commands.some((command) => [...pathOf(command), "--version"].join(" ") === words.join(" "));
}

/**
 * Throws a usage error for a help flag that may be meant as an argument. After `kv put KEY -h`, printing the help would exit
 * with 0, and a script would assume that the value was stored. Otherwise adds no text to the help.
 */
function refuseAmbiguousHelp(command: Command): "" {
  if (!takes(command, "value", "command") || command.args.every(isFlag)) return "";
  const flag = command.args.find((word) => HELP_FLAGS.includes(word));
  throw usageError(`nothing was done because ${flag} could be a flag or an argument; ${HYPHEN_ADVICE}`);
}

/** In `lock NAME PROGRAM --try`, commander gives the flag to `lock`, so the program would run without it. */
function refuseLateFlag({ options }: Command, words: readonly string[]): void {
  let operands = 0;
  for (let at = words.indexOf("lock") + 1; at < words.length && words[at] !== "--"; at++) {
    const word = words[at]!;
    const option = options.find(({ long }) => word.split("=")[0] === long);
    if (option === undefined) operands++;
    else if (operands >= 2)
      throw usageError(
        `nothing was run because ${option.long} could be meant for lock or for your program; ` +
          "write lock [FLAGS] NAME -- PROGRAM [ARGUMENTS]",
      );
    else if (option.required && word === option.long) at++;
  }
}

/**
 * Adds advice to an error of commander. If the user typed a command known from other stores, such as `ls`, the equivalent
 * (`kv list`) replaces commander's spelling suggestion.
 */
function withAdvice(text: string, command: Command, program: string): string {
  const meant = meantBy(command);
  if (meant !== undefined)
    return `${text.replace(/\(Did you mean .*\n$/, "")}(Did you mean ${program} ${meant}?)\n`;
  if (text.includes("too many arguments") && takes(command, "value"))
    return `${text}(put quotes around a value that contains spaces)\n`;
  if (/missing required argument|too many arguments/.test(text))
    return `${text}(usage: ${[program, ...pathOf(command), command.usage()].join(" ")})\n`;
  if (/unknown command '(txn|batch|multi)'/.test(text))
    return `${text}(for a transaction, use PUT /v1/txn or the client's txn)\n`;
  if (!text.includes("unknown option")) return text;
  if (/'--token(=.*)?'/.test(text) && hasOption(command, "--token-file"))
    return "error: unknown option '--token'; put the token in a file, and pass --token-file FILE\n";
  const mayBeValue = takes(command, "key", "prefix", "command");
  const isAddress = ADDRESS_FLAG.test(text) && hasOption(command, "--url");
  const error = isAddress ? `${text.split("\n")[0]}; to choose the cluster, pass --url URL\n` : text;
  return mayBeValue ? `${error}(${HYPHEN_ADVICE})\n` : error;
}

/** Prefixes commander's error with this program's name, and escapes control characters, because the message quotes user input. */
function errorText(text: string): string {
  const lines = text
    .replace(/^error: /, "raft-lite: ")
    .replace(
      /command-argument value ('.*') is invalid for argument '(\w+)'\. Allowed choices are/s,
      "unknown $2 $1; use one of",
    )
    .split("\n");
  return lines.map(printable).join("\n");
}

/** Returns the line that follows a usage error. `program` is how the user invokes this program. */
function helpHint(command: Command, program: string): string {
  return `Run '${[program, ...pathOf(command)].join(" ")} --help' for usage.`;
}
