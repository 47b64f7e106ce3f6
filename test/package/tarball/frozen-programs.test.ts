import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, describe, expect } from "vitest";
import { startNode } from "../../../exports/node-host.ts";
import { promisedOutput } from "../../support/client-examples.ts";
import { call, post } from "../../support/process/http.ts";
import type { Running } from "../../support/process/running.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";
import { DeployedWorker } from "./deployed-worker.ts";
import { Project, run } from "./project.ts";

/** Compiles and runs the programs of release 0.13's manual and examples with the installed package. */

const FROZEN = join(CHECKOUT, "test/package/programs-0.13");

interface UpgradeStep {
  /** A quotation from the changelog's row for this break. */
  readonly changelog: string;
  readonly file: string;
  readonly from: string;
  readonly to: string;
}

/** The edits that these programs need. */
const BREAKS: readonly UpgradeStep[] = [
  {
    changelog: "`true` from a Worker's `authorize` opens only methods",
    file: "examples/seats/src/shows.ts",
    from: "if (isAdmin(request)) return true;",
    to: 'if (isAdmin(request)) return "all";',
  },
];

/** What the programs import besides Raft Lite and its dependencies. */
const TOOLS = ["zod", "vitest", "@types/node", "@cloudflare/vitest-plugin", "@cloudflare/workers-types"];

let project: Project;
const pathOf = (file: string) => join(project.directory, file);
const tool = (name: string) => join(CHECKOUT, "node_modules/.bin", name);

beforeAll(() => {
  project = new Project();
  cpSync(FROZEN, project.directory, { recursive: true });
  for (const name of TOOLS) {
    mkdirSync(dirname(pathOf(`node_modules/${name}`)), { recursive: true });
    symlinkSync(join(CHECKOUT, "node_modules", name), pathOf(`node_modules/${name}`));
  }
  const changes = readFileSync(join(CHECKOUT, "CHANGELOG.md"), "utf8");
  const breaking = changes.match(/^### Breaking changes$.*?(?=^#{1,3} )/gms)?.join("");
  for (const { changelog, file, from, to } of BREAKS) {
    expect(breaking, file).toContain(changelog);
    edit(file, { [from]: to });
  }
});

afterAll(() => project?.dispose());

/** Replaces texts in the project's copy of a program. */
function edit(file: string, replacements: Record<string, string>): void {
  let source = readFileSync(pathOf(file), "utf8");
  for (const [from, to] of Object.entries(replacements)) {
    expect(source, file).toContain(from);
    source = source.replaceAll(from, to);
  }
  writeFileSync(pathOf(file), source);
}

function start(sandbox: Sandbox, file: string, ...args: string[]): Running {
  return sandbox.run(file, NODE, [pathOf(file), ...args], { env: { NO_COLOR: "1" } });
}

/** Waits for a program's successful end, and returns its output. It must print no warning. */
async function outputOf(program: Running): Promise<readonly string[]> {
  expect(await program.ended(60_000), program.transcript()).toEqual({ code: 0, signal: null });
  expect(program.stderr).toBe("");
  return program.lines;
}

/** Repeats a request until the cluster can serve it, and returns the response's body. */
async function answer(url: string, method = "GET", body = ""): Promise<string> {
  const { text } = await until(`${url} answers`, async () => {
    const reply = await call(url, method === "GET" ? {} : { method, body });
    return reply.status < 500 && reply;
  });
  return text;
}

test.for([".", "workers"])("the programs in %s compile", (folder) => {
  run(tool("tsc"), ["-p", folder], project.directory);
});

test("the tests of the seats example and of the guides pass", () => {
  const env = Object.entries(process.env).filter(([name]) => !name.startsWith("VITEST"));
  const words = ["run", "--maxWorkers=1", "--reporter=default"];
  const output = run(tool("vitest"), words, project.directory, { ...Object.fromEntries(env), NO_COLOR: "1" });
  expect(output).toMatch(/Tests +17 passed/);
});

describe.concurrent("the client", () => {
  async function startWithNode(sandbox: Sandbox, name: string): Promise<Running> {
    const node = await startNode({ id: "A", port: 0, dataDir: sandbox.folder("A") });
    sandbox.atEnd(() => node.stop());
    const file = `client/${name}`;
    edit(file, Object.fromEntries([0, 1, 2].map((at) => [`http://127.0.0.1:800${at}`, node.url])));
    // Tell when the program can handle a signal.
    const prelude = `process.on("newListener", (name) => name === "SIGTERM" && console.log("[listening]"));\n`;
    writeFileSync(pathOf(file), prelude + readFileSync(pathOf(file), "utf8"));
    return start(sandbox, file);
  }

  const UNCOMMENTED: Record<string, string[]> = { "readme.ts": ["working"] };
  const names = readdirSync(join(FROZEN, "client")).filter((name) => name !== "hot-reload.ts");

  test.for(names)("%s prints its documented output", async (name, { sandbox }) => {
    const source = readFileSync(join(FROZEN, "client", name), "utf8");
    const promised = UNCOMMENTED[name] ?? promisedOutput(source);
    const program = await startWithNode(sandbox, name);
    if (source.includes("SIGTERM")) {
      await Promise.all([program.line(/\[listening\]/), program.line(new RegExp(promised[0]!))]);
      program.signal("SIGTERM");
    }
    const printed = (await outputOf(program)).filter((line) => line !== "[listening]");
    expect(name in UNCOMMENTED ? [...new Set(printed)] : printed).toEqual(promised);
  });

  test("hot-reload.ts leads", async ({ sandbox }) => {
    await (await startWithNode(sandbox, "hot-reload.ts")).line(/^leading$/);
  });
});

describe.concurrent("on Node", () => {
  test.for(
    Object.entries({
      "node/own-machines.ts": ["1", "5", "3", "known", "one", "2", "10", "6", "known", "one,three", "1.5"],
      "node/store-subclass.ts": ["OK true a/1", "OK true a/1,a/2"],
      "node/options.ts": "7|1 1|1|1|1|true|true|true|3|OK|job|A true|true 1|none false Raft".split("|"),
      "node/simulate.ts": ["passed"],
    }),
  )("%s prints its results", async ([file, lines], { sandbox }) => {
    expect(await outputOf(start(sandbox, file))).toEqual(lines);
  });

  test("the tally example passes a simulation", async ({ sandbox }) => {
    expect(await outputOf(start(sandbox, "examples/simulate.ts", "1", "1"))).toEqual(["seed 1: all is well"]);
  });

  test("the embedded counter keeps its count", async ({ sandbox }) => {
    edit("node/tally.ts", { "port: 9001": "port: 0" });
    for (const line of ["5 (0 waiting)", "10 (0 waiting)"])
      expect(await outputOf(start(sandbox, "node/tally.ts"))).toEqual([line]);
  });

  test("the seats example's object opens on Node", async ({ sandbox }) => {
    edit("examples/seats/on-node.ts", { 'id: "A"': 'id: "A", port: 0' });
    expect(await outputOf(start(sandbox, "examples/seats/on-node.ts"))).toEqual(["undefined"]);
  });

  test("an alarm runs the job", async ({ sandbox }) => {
    const [port] = await sandbox.ports(1);
    let calls = 0;
    const server = createServer((_, response) => response.end(String(++calls))).listen(port!, "127.0.0.1");
    sandbox.atEnd(() => void server.close().closeAllConnections());
    edit("node/jobs.ts", { ":3000": `:${port}`, 'id: "A"': 'id: "A", port: 0' });
    start(sandbox, "node/jobs.ts");
    await until("the job has run", () => calls > 0);
  });

  test("three replicas elect a leader", async ({ sandbox }) => {
    const ports = (await sandbox.ports(3)).map(String);
    edit("node/replica.mjs", Object.fromEntries(ports.map((port, at) => [`:900${at + 1}"`, `:${port}"`])));
    const replicas = ports.map((port, at) => start(sandbox, "node/replica.mjs", "ABC"[at]!, port));
    await until("one leads", () => replicas.some((replica) => replica.count(/leads with token \d+/) > 0));
  });

  test("the tally example serves its own route", async ({ sandbox }) => {
    const [port] = await sandbox.ports(1);
    const url = `http://127.0.0.1:${port}`;
    start(sandbox, "examples/tally-node.ts", "A", String(port));
    await answer(`${url}/command`, "POST", JSON.stringify({ cmd: 'add {"client":"me","number":1,"by":5}' }));
    expect(await answer(`${url}/tally`)).toBe('{"count":5,"queue":[]}');
  });

  test("two nodes on a host of the user's own keep a write through kill -9", async ({ sandbox }) => {
    const ports = (await sandbox.ports(2)).map(String);
    const urls = ports.map((port) => `http://127.0.0.1:${port}`);
    const startAll = () =>
      ports.map((port, at) => start(sandbox, "examples/own-host.ts", "AB"[at]!, port, urls[1 - at]!));
    const nodes = startAll();
    expect(await answer(`${urls[0]}/v1/kv/x`, "PUT", "5")).toBe("true");
    await Promise.all(nodes.map((node) => node.kill()));
    startAll();
    expect(await answer(`${urls[1]}/v1/kv/x?raw`)).toBe("5");
  });
});

describe.concurrent("in workerd", () => {
  async function deploy(sandbox: Sandbox, settings: string): Promise<string> {
    const worker = await DeployedWorker.bundle(sandbox, pathOf(settings));
    await worker.start();
    return worker.url;
  }
  const deployGuide = (sandbox: Sandbox, name: string) => deploy(sandbox, `workers/${name}/wrangler.jsonc`);

  /** Each step is a request and its response's body. */
  const EXCHANGES: Record<string, readonly (readonly [method: string, path: string, body: string])[]> = {
    first: [
      ["POST", "/14C", '{"booked":1}'],
      ["POST", "/14C", '{"code":"taken"}'],
      ["GET", "/14C", '{"holder":"ann"}'],
    ],
    objects: [["POST", "/", '["1A"]']],
    stores: [
      ["PUT", "/g/acme/v1/kv/x", "true"],
      ["GET", "/g/acme/v1/kv/x?raw", "1A"],
    ],
    lock: [["GET", "/", "sent"]],
    cluster: [
      ["PUT", "/v1/kv/x", "true"],
      ["GET", "/B/v1/kv/x?raw", "1A"],
    ],
    counter: [
      ["GET", "/raft/count", "0"],
      ["POST", "/", "You are visitor 1"],
    ],
  };

  test.for(Object.entries(EXCHANGES))(
    "the Worker in workers/%s serves",
    async ([name, steps], { sandbox }) => {
      const url = await deployGuide(sandbox, name);
      for (const [method, path, body] of steps) expect(await answer(url + path, method, "1A")).toBe(body);
    },
  );

  test("the Worker example counts a visit", async ({ sandbox }) => {
    const url = await deploy(sandbox, "examples/worker/wrangler.toml");
    expect(await answer(`${url}/raft/tally`)).toBe('{"count":0,"queue":[]}');
    expect((await post(`${url}/visit?visitor=v&number=1`, {})).text).toBe('{"visits":1}');
  });

  test("a remote caller books and watches a seat", async ({ sandbox }) => {
    edit("workers/remote/src/call.ts", { "http://localhost:8787": await deployGuide(sandbox, "remote") });
    await start(sandbox, "workers/remote/src/call.ts").line(/^ann$/);
  });

  test("the door tells its group who is there", async ({ sandbox }) => {
    const url = await deployGuide(sandbox, "presence");
    const socket = new WebSocket(`${url.replace("http", "ws")}/?who=ann`);
    await until("ann is there", async () => (await answer(url)) === '["ann"]');
    socket.close();
  });
});
