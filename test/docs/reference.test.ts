import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Command } from "commander";
import { beforeAll, describe, expect, test, vi } from "vitest";

/** The reference names every flag, variable and error code of the product, and no others. */

const root = join(import.meta.dirname, "../..");
const read = (file: string): string => readFileSync(join(root, file), "utf8");
const sources = new Map(
  globSync("{bin,cli,ec2-node,exports,shared,worker}/**/*.{ts,js}", { cwd: root }).map((file) => [
    file.replaceAll("\\", "/"),
    read(file),
  ]),
);

const matches = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map((match) => match[1]!);
const sorted = (names: Iterable<string>): string[] => [...new Set(names)].sort();
const quoted = (text: string): string[] => matches(text, /`([^`]+)`/g);

/** The rows of all tables of a page, each with the heading above it and the words in backticks in its first cell. */
function rowsOf(page: string): { heading: string; names: string[]; text: string }[] {
  let heading = "";
  return page.split("\n").flatMap((text) => {
    if (/^##+ /.test(text)) heading = text;
    return text.startsWith("| `") ? [{ heading, names: quoted(text.split(" | ")[0]!), text }] : [];
  });
}

/** Pairs each command with each flag among `words`. `text` describes these flags. */
function flagsOf(commands: string[], words: string[], text: string): { name: string; text: string }[] {
  const flags = words.filter((word) => /^--?\w/.test(word)).map((word) => word.split(" ")[0]!);
  return commands.flatMap((command) => flags.map((flag) => ({ name: `${command} ${flag}`, text })));
}

describe("docs/reference/cli.md", () => {
  const page = read("docs/reference/cli.md");
  const rows = rowsOf(page);
  /** All CLI commands, keyed by the words after `raft-lite`, such as `ec2 up`. */
  const commands = new Map<string, Command>();

  beforeAll(async () => {
    const collect = (parent: Command, path: readonly string[]): void => {
      for (const command of parent.commands) {
        commands.set([...path, command.name()].join(" "), command);
        collect(command, [...path, command.name()]);
      }
    };
    // Mock `parseAsync`, so that the CLI builds its commands but runs none.
    const parse = vi.spyOn(Command.prototype, "parseAsync").mockImplementation(async function (
      this: Command,
    ) {
      collect(this, []);
      return this;
    });
    const exit = vi.spyOn(process, "exit").mockImplementation(() => undefined as never);
    const { argv } = process;
    process.argv = argv.slice(0, 2);
    try {
      await import("../../cli/main.ts");
    } finally {
      process.argv = argv;
      parse.mockRestore();
      exit.mockRestore();
    }
  });

  /** Each table of flags applies to the commands that its heading names in backticks. */
  const flagRows = rows.flatMap(({ heading, names, text }) => {
    if (!["## Other flags", "### EC2"].includes(heading)) return flagsOf(quoted(heading), names, text);
    // In these two tables a row names commands, and then their flags with semicolons between them.
    const descriptions = text.split(" | ")[1]!.split("; ");
    return descriptions.flatMap((description) => flagsOf(names, quoted(description), description));
  });

  const flagsOfCode = () =>
    [...commands].flatMap(([command, { options }]) =>
      options.flatMap((option) =>
        [option.short, option.long].flatMap((flag) => (flag ? [{ name: `${command} ${flag}`, option }] : [])),
      ),
    );

  test("the CLI reference lists every command", () => {
    const listed = rows.filter(({ heading }) => heading === "## Commands").flatMap(({ names }) => names);
    const runnable = [...commands].filter(
      ([, command]) => command.commands.length === 0 || command.options.length > 0,
    );
    expect(
      sorted(listed.map((line) => /^[a-z0-9-]+( [a-z0-9-]+)*/.exec(line.replace(/ --.*/, ""))![0])),
    ).toEqual(sorted(runnable.map(([name]) => name)));
  });

  test("each command's help has examples, with flags that exist", () => {
    for (const [name, command] of commands) {
      if (name === "lab") continue;
      let help = "";
      command.configureOutput({ writeOut: (text) => (help += text) }).outputHelp();
      const lines = matches(help, /^ +raft-lite (.*)/gm);
      expect(lines, name).not.toEqual([]);
      if (command.commands.length > 0) continue;
      const known = [...command.options, ...command.parent!.options].map(({ long }) => long);
      for (const line of lines)
        expect(known, line).toEqual(expect.arrayContaining(matches(line.split(" -- ")[0]!, / (--[a-z-]+)/g)));
    }
  });

  test("the CLI reference lists every flag of each command exactly once", () => {
    expect(flagRows.map(({ name }) => name).sort()).toEqual(sorted(flagsOfCode().map(({ name }) => name)));
  });

  test("the CLI reference gives each flag's environment variable and default", () => {
    for (const { name, option } of flagsOfCode()) {
      const text = flagRows.find((row) => row.name === name)?.text ?? "";
      if (option.envVar !== undefined) expect(quoted(text), name).toContain(option.envVar);
      if (option.defaultValue !== undefined) expect(text, name).toContain(String(option.defaultValue));
    }
  });

  /**
   * Returns the environment variables used in `folder`: RAFT_ names that are not constants, and any name read from the
   * environment.
   */
  function variablesIn(folder: string): string[] {
    const all = [...sources.values()].join("\n");
    const constants = matches(all, /\bconst (RAFT_[A-Z_]+)/g);
    const text = [...sources].flatMap(([file, source]) => (file.startsWith(folder) ? source : [])).join("\n");
    const names = [
      ...matches(text, /\b(RAFT_[A-Z_]*[A-Z])\b/g),
      ...matches(text, /\benv\.([A-Z][A-Z0-9_]+)\b/g),
    ];
    return names.filter((name) => !constants.includes(name));
  }

  test("the CLI reference lists every environment variable, apart from those that the internals list", () => {
    const ofFlags = flagsOfCode().flatMap(({ option }) => option.envVar ?? []);
    const internal = rowsOf(read("docs/internals/ec2.md"));
    const inFirstCells = [...rows, ...internal]
      .flatMap(({ names }) => names)
      .filter((name) => /^[A-Z][A-Z0-9_]+$/.test(name));
    const besideFlags = flagRows.flatMap(({ text }) => matches(text, /`(RAFT_[A-Z_]+)`/g));
    const existing = sorted([...variablesIn(""), ...ofFlags]);
    expect(sorted([...inFirstCells, ...besideFlags])).toEqual(existing);
    expect(existing).toEqual(expect.arrayContaining(matches(page, /\b(RAFT_[A-Z_]*[A-Z])\b/g)));
  });

  test("the CLI reference lists the Worker's variables in a separate table", () => {
    const listed = rows.filter(({ heading }) => heading.includes("Worker")).flatMap(({ names }) => names);
    expect(sorted(listed)).toEqual(sorted(variablesIn("worker/")));
  });
});

describe("docs/reference/errors.md", () => {
  const TABLE = "shared/error-codes.ts";
  const table = read(TABLE).replace(/`status-\$\{number\}`/, '"status-N"');
  const codes = matches(table, /^ {2}\| "([^"]+)"/gm);

  test("the error reference lists exactly the codes in error-codes.ts", () => {
    const listed = rowsOf(read("docs/reference/errors.md")).flatMap(({ names }) => names);
    expect(sorted(listed)).toEqual(codes.toSorted());
  });

  test.each(["shared", "ec2-node", "worker"])("the compiler rejects unlisted error codes in %s", (folder) => {
    expect(read(`${folder}/tsconfig.json`)).toContain('"../scripts/only-listed-codes.d.ts"');
  });

  test("every listed error code is produced somewhere in the sources", () => {
    // Ignore comments, comparisons and types, because they mention an error code without producing it.
    const mentions = /^\s*(?:\/?\*|\/\/).*|(?:[!=]==|case|(?<!\|)\|) "[a-z-]+"|"[a-z-]+" \|(?!\|)/gm;
    const text = [...sources.values()].join("\n").replace(read(TABLE), "").replace(mentions, "");
    const made = new Set(matches(text, /"([a-z-]+)"/g));
    if (/`status-\$\{/.test(text)) made.add("status-N");
    expect(codes.filter((code) => !made.has(code))).toEqual([]);
  });
});
