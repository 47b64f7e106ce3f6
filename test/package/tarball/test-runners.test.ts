import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { NODE } from "../../support/process/sandbox-test.ts";
import { blocksOf } from "./blocks-of.ts";
import { COMMONJS_ENTRIES, pack, run } from "./project.ts";

/** Tests the package in projects that use Jest or Vitest, neither of which has a configuration file. */

/** TypeScript is the oldest version that the package supports. */
const JEST_TOOLS = [
  "jest@30.5.2",
  "jest-environment-jsdom@30.5.2",
  "@types/jest@30.0.1",
  "@types/node@26.6.13",
  "typescript@5.7.3",
];
const VITEST_TOOLS = ["vitest@5.1.2"];

const EXAMPLES = blocksOf("docs/guides/testing.md", "ts");
/** The example of an outage waits for the client's timeout, so it needs real timers. */
const WITHOUT_WAITS = EXAMPLES.filter((code) => !code.includes("setReachable"));

const EMBEDDED_NODE = `
const { defineStateMachine, RaftLiteError } = require("raft-lite");
const { startNode } = require("raft-lite/node-host");
const options = { id: "A", host: "127.0.0.1", port: 0, log() {} };

test.each(["raft-lite/client", "raft-lite/client/node"])("%s", async (entry) => {
  const node = await startNode({ ...options, dataDir: "data/" + entry.replaceAll("/", "-") });
  try {
    const client = require(entry).createClient({ nodes: [node.url] });
    await client.put("key", "value");
    expect((await client.get("key")).text()).toBe("value");
    expect(await client.status()).toMatchObject({ node: "A" });
    await expect(client.put("", "")).rejects.toBeInstanceOf(RaftLiteError);
    const page = await fetch(node.url + "/ui", { headers: { accept: "text/html" } });
    expect(await page.text()).toContain("<script");
  } finally {
    await node.stop();
  }
}, 60_000);

test("a state machine", async () => {
  const counter = defineStateMachine({ initial: () => ({ count: 0 }), commands: { add: (state, { by }) => (state.count += by) } });
  const node = await startNode({ ...options, dataDir: "data/counter", stateMachine: counter.create() });
  const { result } = await node.execute(counter.commands.add({ by: 5 })).finally(() => node.stop());
  expect(result).toBe(5);
}, 60_000);`;

const MOCKED_CLIENT = `
jest.mock("raft-lite/client");
const { createClient } = require("raft-lite/client");
test("the client is a mock", () => expect(jest.isMockFunction(createClient)).toBe(true));`;

interface TestProject {
  write(name: string, content: string): void;
  /** Runs Node in the project, and returns its output. */
  node(...args: string[]): string;
  /** Runs Jest or Vitest, which must exit by itself, and returns the number of tests that passed. */
  passed(...args: string[]): number;
}

/** Installs the package and the tools into a project that lasts for the current `describe`. */
function useProject(type: "commonjs" | "module", tools: readonly string[]): TestProject {
  let directory: string;
  const write = (name: string, content: string) => writeFileSync(join(directory, name), content);
  // The test runners keep their caches in TMPDIR.
  const node = (...args: string[]) =>
    run("timeout", ["170", NODE, ...args], directory, {
      PATH: process.env.PATH,
      TMPDIR: join(directory, "node_modules"),
    });
  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), "raft-lite-runner-"));
    write("package.json", JSON.stringify({ type }));
    const flags = ["--no-audit", "--no-fund", "--prefer-offline", "--ignore-scripts"];
    run("npm", ["install", ...flags, pack(directory), ...tools], directory);
  });
  afterAll(() => rmSync(directory, { recursive: true, force: true }));
  const passed = (...args: string[]): number => {
    node(...args, "--outputFile=results.json");
    return JSON.parse(readFileSync(join(directory, "results.json"), "utf8")).numPassedTests;
  };
  return { write, node, passed };
}

/** Writes the guide's examples as two test files, and returns their names. */
function writeExamples(project: TestProject, runner: "jest" | "vi"): string[] {
  const imports = /^import .*\n/gm;
  const header = [...new Set(EXAMPLES.join("").match(imports))].join("");
  const program = (blocks: readonly string[]) => header + blocks.join("\n").replace(imports, "");
  project.write("guide.test.ts", program(EXAMPLES));
  project.write(
    "guide-faked.test.ts",
    `${program(WITHOUT_WAITS)}\nbeforeEach(() => { ${runner}.useFakeTimers(); });`,
  );
  return ["guide.test.ts", "guide-faked.test.ts"];
}

test("the examples of expiry and locks are among those that run under fake timers", () => {
  expect(WITHOUT_WAITS.join("")).toContain(".advance(");
  expect(WITHOUT_WAITS.join("")).toContain(".revoke(");
});

describe("in a CommonJS project with TypeScript 5 and Jest", () => {
  const project = useProject("commonjs", JEST_TOOLS);
  const jest = (...args: string[]) =>
    project.passed("node_modules/jest/bin/jest.js", "--runInBand", "--json", ...args);
  const compile = (files: string[], options: object) => {
    const compilerOptions = { strict: true, target: "es2022", skipDefaultLibCheck: true, ...options };
    project.write("tsconfig.json", JSON.stringify({ compilerOptions, files }));
    project.node("node_modules/typescript/bin/tsc");
  };

  test.each(["commonjs", "node16", "nodenext"])(
    "the types compile with module %s, and are the same in ESM",
    (module) => {
      project.write(
        "entries.ts",
        COMMONJS_ENTRIES.map((name, at) => `export * as entry${at} from "${name}";`).join("\n"),
      );
      project.write(
        "giver.cts",
        `import { createClient } from "raft-lite/client";
       export const client = createClient({ nodes: [] });`,
      );
      project.write(
        "taker.mts",
        `import type { Client } from "raft-lite/client";
       import { client } from "./giver.cjs";
       export const taken: Client = client;
       // @ts-expect-error
       taken.get(1);`,
      );
      compile(["entries.ts", "taker.mts"], { module, types: [], declaration: true, noEmit: true });
    },
  );

  test("the testing guide's examples compile and pass, also under fake timers", () => {
    compile(writeExamples(project, "jest"), {
      module: "commonjs",
      types: ["jest", "node"],
      skipLibCheck: true,
      outDir: "compiled",
    });
    expect(jest("compiled/", "--testTimeout=60000")).toBe(EXAMPLES.length + WITHOUT_WAITS.length);
  });

  test("an embedded node serves both clients, and runs a state machine", () => {
    project.write("embedded.test.js", EMBEDDED_NODE);
    expect(jest("embedded.test.js")).toBe(3);
  });

  test.each(["node", "jsdom"])("the client can be mocked in the %s environment", (environment) => {
    project.write("mocked.test.js", MOCKED_CLIENT);
    expect(jest("mocked.test.js", `--env=${environment}`)).toBe(1);
  });

  test("the CommonJS copy of raft-lite/client requires only the package's own files", () => {
    const program = `require("raft-lite/client"); JSON.stringify(Object.keys(require.cache))`;
    const files: string[] = JSON.parse(project.node("--no-experimental-require-module", "-p", program));
    expect(files[0]).toMatch(/client\.cjs$/);
    expect(files.filter((file) => /\brequire\(["'][^.]/.test(readFileSync(file, "utf8")))).toEqual([]);
  });
});

describe("in a project with Vitest", () => {
  const project = useProject("module", VITEST_TOOLS);

  test("the testing guide's examples pass, also under fake timers", () => {
    const flags = ["--globals", "--testTimeout=60000", "--reporter=default", "--reporter=json"];
    const passed = project.passed(
      "node_modules/vitest/vitest.mjs",
      "run",
      ...writeExamples(project, "vi"),
      ...flags,
    );
    expect(passed).toBe(EXAMPLES.length + WITHOUT_WAITS.length);
  });
});
