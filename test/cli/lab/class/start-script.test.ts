import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { describe, expect } from "vitest";
import { labCommand } from "../../../../cli/commands/lab-command.ts";
import { CLASS_TEMPLATE, START_SCRIPT, START_SCRIPT_PATH } from "../../../support/class-guide.ts";
import { IS_WINDOWS } from "../../../support/machine.ts";
import { hasTool } from "../../../support/process/find-tool.ts";
import type { Sandbox } from "../../../support/process/sandbox-test.ts";
import { CHECKOUT, test } from "../../../support/process/sandbox-test.ts";

type Files = Record<string, string>;

const hasPython = hasTool(IS_WINDOWS ? "python" : "python3", ["--version"]);
const SERVER = "def serve(): HTTPServer(request_vote)\n";
const ECHO = "import sys\npeers = sys.argv[1:]\nprint(*peers)\n";
const reading = (...options: string[]): string =>
  `import argparse\np = argparse.ArgumentParser()\n${options.map((one) => `p.add_argument(${one})\n`).join("")}p.parse_args()\n${ECHO}`;
const MAIN = reading('"--id"', '"--port"', '"--peers"');
const NODE = SERVER + MAIN;
const USUAL = "--id A --port 1 --peers B=x";

function start(sandbox: Sandbox, files: Files) {
  for (const [path, text] of Object.entries(files))
    writeFileSync(join(sandbox.folder(join("Zoë O'Neil", dirname(path))), basename(path)), text);
  writeFileSync(join(sandbox.directory, "start.mjs"), START_SCRIPT);
  const words = ["start.mjs", "Zoë O'Neil", sandbox.folder("own"), "A", "1", "B=x"];
  const run = spawnSync(process.execPath, words, { cwd: sandbox.directory, encoding: "utf8" });
  return { code: run.status, lines: (run.stdout + run.stderr).replaceAll("\\", "/").trim().split(/\r?\n/) };
}

test("the package ships the start script, and `lab --help` shows the command of the guide for a class", () => {
  expect(JSON.parse(readFileSync(join(CHECKOUT, "package.json"), "utf8")).files).toContain(START_SCRIPT_PATH);
  const help: string[] = [];
  labCommand()
    .configureOutput({ writeOut: (text) => help.push(text) })
    .outputHelp();
  expect(help.join("")).toContain(`raft-lite lab --each submissions --cmd "${CLASS_TEMPLATE}"`);
});

describe.skipIf(!hasPython)("the guide's start script", () => {
  test.for<[string, Files]>([
    ["in a deep folder with spaces", { "lab 3/src/My Raft (1).PY": NODE }],
    ["without an extension", { raft: `#!/usr/bin/env python3\n${NODE}`, NOTES: NODE }],
    [
      "among macOS metadata and virtual environment files",
      { "lab/raft.py": NODE, "__MACOSX/a.py": NODE, "._a.py": NODE, "e/pyvenv.cfg": "", "e/Lib/a.py": NODE },
    ],
    ["in a folder that is a virtual environment", { "raft.py": NODE, "pyvenv.cfg": "" }],
    ["beside a client and a launcher", { "src/raft.py": NODE, "send.py": `${MAIN}# vote`, "run.py": MAIN }],
    ["beside tests and backups", { "raft.py": NODE, "test_it.py": "import raft", "old/a.py": NODE }],
    [
      "beside the server of another lab",
      { "lab3/node.py": NODE, "lab2/node.py": NODE.replace("vote", "time") },
    ],
    ["that imports its server", { "main.py": `import node\n${MAIN}`, "node.py": SERVER }],
    ["whose entry file has only an import", { "launch.py": "import raft.node", "raft/node.py": NODE }],
    ["named like a configuration", { "raft_setup.py": NODE, "a.py": MAIN }],
    ["beside a setup.py that imports it", { "raftnode.py": NODE, "setup.py": `import raftnode\n${MAIN}` }],
    ["in a package", { "a/raft/__main__.py": `from . import core\n${MAIN}`, "a/raft/core.py": SERVER }],
  ])("the start script finds a student's program %s", { tags: "long" }, ([, files], { sandbox }) => {
    expect(start(sandbox, files)).toEqual({ code: 0, lines: [`Starting ${Object.keys(files)[0]}`, USUAL] });
  });

  test.for([
    ["A 1 B=x", ECHO],
    ["A 1 --peers B=x", reading('"id"', '"port"', '"--peers"')],
    ["--node_id 1 --port 1 --nodes 2=x", reading('"--node_id", type=int', '"--port"', '"--nodes"')],
    [
      `${USUAL} --host 127.0.0.1 --data-dir .`,
      reading(..."id port peers host data-dir".split(" ").map((name) => `"--${name}"`)),
    ],
  ] as const)(
    "the start script passes the arguments as %s",
    { tags: "long" },
    ([words, source], { sandbox }) => {
      expect(start(sandbox, { "a.py": source }).lines[1]).toBe(words);
    },
  );

  test("if several files could be the student's program, the start script lists the files that it did not choose", {
    tags: "long",
  }, ({ sandbox }) => {
    expect(start(sandbox, { "a2.py": NODE, "b.py": NODE }).lines[0]).toBe("Starting b.py, not a2.py");
  });

  test("the start script runs JavaScript in the node's directory and returns its exit code", {
    tags: "long",
  }, ({ sandbox }) => {
    const { code, lines } = start(sandbox, { "a.js": "console.log(process.cwd()); process.exitCode = 7;" });
    expect([code, basename(lines[1]!)]).toEqual([7, "own"]);
  });

  test("the start script detects the flags of a program that declares them with `parseArgs`, without dashes", {
    tags: "long",
  }, ({ sandbox }) => {
    const source = `require("node:util").parseArgs({ strict: false, options: { name: { type: "string" } } });
      console.log(...process.argv.slice(2));`;
    expect(start(sandbox, { "a.cjs": source }).lines[1]).toBe("--name A --port 1 --peers B=x");
  });

  test("the start script passes the handout's flags to a program that reads their values by position", {
    tags: "long",
  }, ({ sandbox }) => {
    const source = `// run as: node.js --id ID --port PORT --peers LIST
      console.log(...process.argv.slice(2));`;
    expect(start(sandbox, { "a.cjs": source }).lines[1]).toBe(USUAL);
  });

  test.for<[string, string]>([
    ["config.py", "import os\nPORT = int(os.getenv('PORT', 1))"],
    ["raft/local_settings.py", MAIN],
    ["setup.py", "import setuptools\nsetuptools.setup()"],
    ["eslint.config.js", "module.exports = require('x');"],
    ["peers.py", "PEERS = ['a', 'b']"],
    ["raft/__init__.py", ""],
  ])("the start script does not take %s for a program", { tags: "long" }, ([name, text], { sandbox }) => {
    expect(start(sandbox, { "main.go": "", [name]: text })).toEqual({
      code: 1,
      lines: [expect.stringMatching(`^Error: .* only configuration.*: ${name}$`)],
    });
    expect(start(sandbox, { "a-longer-name/than-any-other.py": ECHO }).lines[0]).toBe(
      "Starting a-longer-name/than-any-other.py",
    );
  });

  test.for([
    ["a.py reads no arguments", `${SERVER}open("cluster.json")`],
    ["a.py ended, and seems to start no server", "print('a chart')"],
    [
      "a.py ended without output. Its arguments were: A 1 B=x",
      `${SERVER}import sys\nsys.exit(len(sys.argv))`,
    ],
    ["No module named 'absent'", "import absent"],
    ["Usage: a.py FILE", `${SERVER}import sys\nsys.exit("Usage: a.py FILE" if sys.argv else 0)`],
  ] as const)(
    "the last line says why a program did not start: %s",
    { tags: "long" },
    ([reason, source], { sandbox }) => {
      expect(start(sandbox, { "a.py": source }).lines.at(-1)).toContain(reason);
    },
  );

  test("the start script reports a submission that contains no program", { tags: "long" }, ({ sandbox }) => {
    expect(start(sandbox, { "lab.zip": "" })).toEqual({
      code: 1,
      lines: [expect.stringContaining("unpack")],
    });
  });
});
