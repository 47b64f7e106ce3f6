import { parseArgs } from "node:util";

/** The numeric flags that accept a fraction. All others must be integers. */
const FRACTIONS = ["seconds", "scale", "minutes"];

/**
 * Parses the command-line flags. Each flag has the type of its default, and a number must be above 0. Prints `usage` and
 * exits on `--help` or on an invalid flag.
 */
export function readFlags<Flags extends Readonly<Record<string, number | string | boolean>>>(
  usage: string,
  defaults: Flags,
): Flags {
  const options = Object.entries(defaults).map(([name, value]) => {
    return [name, { type: typeof value === "boolean" ? ("boolean" as const) : ("string" as const) }];
  });
  try {
    const { values } = parseArgs({ options: { ...Object.fromEntries(options), help: { type: "boolean" } } });
    const { help, ...given } = values as Readonly<Record<string, string | boolean>>;
    if (help) {
      process.stdout.write(`${usage}\n`);
      process.exit(0);
    }
    const read = Object.entries(given).map(([name, text]) => {
      return [name, typeof defaults[name] === "number" ? numberOf(name, String(text)) : text];
    });
    return { ...defaults, ...Object.fromEntries(read) };
  } catch (error) {
    refuse((error as Error).message, usage);
  }
}

/** Ends the process because of a wrong flag. */
export function refuse(problem: string, usage: string): never {
  process.stderr.write(`${problem}\n\n${usage}\n`);
  process.exit(2);
}

function numberOf(name: string, text: string): number {
  const number = Number(text);
  const mayHaveFraction = FRACTIONS.includes(name);
  if (number > 0 && (mayHaveFraction || Number.isSafeInteger(number))) return number;
  throw new Error(`--${name} must be a positive ${mayHaveFraction ? "number" : "integer"}, not ${text}`);
}
