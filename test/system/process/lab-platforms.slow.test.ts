import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import { Clusters } from "../../../cli/lab/cluster/clusters.ts";
import { LabFindings } from "../../../cli/lab/cluster/findings.ts";
import { readScenarioList } from "../../../cli/lab/evidence/scenario-list.ts";
import { Link } from "../../../cli/lab/harness/link.ts";
import { runScenarios } from "../../../cli/lab/run-scenarios.ts";
import { labRun } from "../../support/process/lab-run.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { CHECKOUT, test } from "../../support/process/sandbox-test.ts";

type Edit = readonly [from: string, to: string];

/** Delays every refusal by 2 s, as Windows does. */
const SLOW_REFUSALS: Edit = [
  "    except (OSError",
  "    except ConnectionRefusedError:\n        time.sleep(2)\n    except (OSError",
];
const CALLS_IN_TURN: readonly Edit[] = [
  ["random.uniform(0.3, 0.6)", "random.uniform(1, 2)"],
  ["    changed.wait(0.08)", "yield"],
  ["for follower in PEERS:\n                    in_thread(self.feed, follower,", "in_thread(self.feed_all,"],
  [
    "    def vote(",
    `    def feed_all(self, term, first):
        for _ in zip(*[self.feed(peer, term, first) for peer in PEERS]):
            time.sleep(0.2)

    def vote(`,
  ],
];
const exitsAt = (error: string): Edit => [
  "    except (OSError",
  `    except ${error}:
        __import__("traceback").print_exc()
        os._exit(1)
    except (OSError`,
];

/** Writes a variant of the correct Python program, and returns its command template. */
function variant(sandbox: Sandbox, ...edits: Edit[]): string {
  let source = readFileSync(join(CHECKOUT, "test/cli/lab/node.py"), "utf8");
  for (const [from, to] of edits) {
    expect(source).toContain(from);
    source = source.replace(from, to);
  }
  const file = join(sandbox.directory, "node.py");
  writeFileSync(file, source);
  return `python3 '${file}' --id {id} --port {port} --peers {peers} --dir {dir}`;
}

/** Runs scenarios with the links that the lab uses on Windows. An outcome is a failure's code, or else the result. */
async function runAsOnWindows(sandbox: Sandbox, template: string, list: string) {
  const findings = new LabFindings();
  findings.avoidsClosedPorts = true;
  const clusters = new Clusters({ type: "template", template }, findings, sandbox.folder("lab"), 12_000);
  sandbox.atEnd(() => clusters.close());
  const outcomes: string[] = [];
  const program = { isOwn: false, isInMemory: false };
  for await (const { result, failure } of runScenarios(clusters, program, readScenarioList(list)))
    outcomes.push(failure?.code ?? result);
  return { outcomes, hasFallenBack: [...findings.notes].some((note) => note.includes("Windows")) };
}

describe.concurrent("the lab with the links of Windows", () => {
  test("a program that calls its peers in turn passes", async ({ sandbox }) => {
    const run = await runAsOnWindows(sandbox, variant(sandbox, SLOW_REFUSALS, ...CALLS_IN_TURN), "1-4");
    expect(run).toEqual({ outcomes: ["held", "held", "held", "held"], hasFallenBack: false });
  });

  test("a program that handles only refusals passes", async ({ sandbox }) => {
    const template = variant(sandbox, exitsAt("ConnectionResetError"));
    expect(await runAsOnWindows(sandbox, template, "4")).toEqual({ outcomes: ["held"], hasFallenBack: true });
  });

  test.for([
    ["no-catch-up", "4", "catches-up"],
    ["no-majority", "7", "majority-commits"],
  ] as const)("a program with the bug %s fails", async ([bug, list, code], { sandbox }) => {
    const run = await runAsOnWindows(sandbox, `${variant(sandbox)} --bug ${bug}`, list);
    expect(run.outcomes).toEqual([code]);
  });

  test("a program that exits at a connection error fails", async ({ sandbox }) => {
    const { outcomes } = await runAsOnWindows(
      sandbox,
      variant(sandbox, exitsAt("ConnectionError"), ["0.3, 0.6", "3, 4"]),
      "1,4",
    );
    expect(outcomes).toContain("answers");
  });

  test("urllib raises the same error as for a closed port", async ({ sandbox }) => {
    const [port, target] = await sandbox.ports(2);
    const link = new Link(port!, target!, { connected: () => undefined });
    await link.set("rejecting");
    sandbox.atEnd(() => link.set("refusing"));
    const script = `import urllib.request; urllib.request.urlopen("http://127.0.0.1:${port}/vote", b"{}")`;
    const python = sandbox.run("python", "python3", ["-c", script], {
      env: { ...process.env, no_proxy: "*" },
    });
    await python.ended();
    expect(python.lines.at(-1)).toMatch(/^urllib.error.URLError/);
  });
});

test("the lab names the host name lookup if a server is slow to listen", async ({ sandbox }) => {
  const slow: Edit = ["import time\n", "import socket, time\nsocket.getfqdn = lambda name: time.sleep(35)\n"];
  const { code, summary } = await labRun(sandbox, "--patience", "1", "--cmd", variant(sandbox, slow));
  expect(code).toBe(3);
  expect(summary).toMatch(/getfqdn.*--patience 30/);
});

test.for([
  ["lab", []],
  ["lab --each", ["--each", "class"]],
] as const)(
  "%s keeps its verdict if it cannot remove its temporary files",
  async ([name, flags], { sandbox }) => {
    const locked = `import fs from "node:fs";
    import { syncBuiltinESMExports } from "node:module";
    const guarded = (remove) => (path, options) => {
      if (path.includes("locked") && options?.recursive) throw new Error("EBUSY");
      return remove(path, options);
    };
    fs.rmSync = guarded(fs.rmSync);
    fs.promises.rm = guarded(fs.promises.rm);
    syncBuiltinESMExports();`;
    const env = {
      ...process.env,
      TMPDIR: sandbox.folder("locked"),
      NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(locked)}`,
    };
    writeFileSync(join(sandbox.folder("class/ada"), "node.py"), "");
    const template = `${flags.length > 0 ? "cd {submission} && " : ""}${variant(sandbox)}`;
    const lab = sandbox.raftLite(name, ["lab", "--json", "--scenarios", "1", "--cmd", template, ...flags], {
      env,
    });
    expect((await lab.ended(60_000)).code).toBe(0);
    expect(lab.stdout).toContain('"verdict":"passed"');
  },
);
