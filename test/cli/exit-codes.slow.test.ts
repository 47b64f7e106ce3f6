import { execFile } from "node:child_process";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { ReservedPorts } from "../../cli/lab/harness/ports.ts";
import { reservePorts } from "../../cli/lab/harness/ports.ts";

const BIN = join(import.meta.dirname, "..", "..", "bin", "raft-lite.js");

interface Ended {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

function run(...args: string[]): Promise<Ended> {
  return new Promise((resolve) => {
    const env = { ...process.env, RAFT_SECRET: undefined };
    const child = execFile(process.execPath, [BIN, ...args], { env }, (_error, stdout, stderr) => {
      resolve({ code: child.exitCode ?? -1, stdout, stderr });
    });
  });
}

describe("exit code 0", () => {
  test.each([
    ["--help", "status"],
    ["node --help", "--election-timeout"],
    ["start --help", "--nodes"],
    ["status --help", "--token-file"],
    ["command --help", "--url"],
    ["verify --help", "--json"],
    ["backup --help", "--data-dir"],
    ["restore --help", "--id"],
    ["help node", "--peers"],
  ])("`raft-lite %s` prints help on stdout and exits with 0", async (line, word) => {
    const { code, stdout, stderr } = await run(...line.split(" "));
    expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
    expect(stdout).toContain("Usage: raft-lite");
    expect(stdout).toContain(word);
  });

  test.each([
    "--version",
    "version",
    "node --version",
    "backup --version",
    "members remove --version",
    "kv export --version",
    "lock --version",
  ])("`raft-lite %s` prints the version and exits with 0", async (line) => {
    expect(await run(...line.split(" "))).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/^\d+\.\d+\.\d+\n$/),
    });
  });
});

describe("exit code 2, the cause and a pointer to --help on stderr", () => {
  test.each([
    [[], "Usage: raft-lite"],
    [["foo"], "unknown command 'foo'"],
    [["--foo"], "unknown option '--foo'"],
    [["node"], "--id"],
    [["node", "--id"], "argument missing"],
    [["node", "--id", "A", "--foo"], "unknown option '--foo'"],
    [["node", "--id", "../x"], '"../x"'],
    [["node", "--id", "A", "stray"], "stray"],
    [["node", "--id", "A", "--port", "70000"], '--port: "70000"'],
    [["node", "--id", "A", "--peers", "h:1,", "h:x", "--port", "8000"], '"h:x" is not a valid peer'],
    [["node", "--id", "A", "--peers"], "argument missing"],
    [["node", "--id", "A", "--election-timeout", "9-1"], "--election-timeout"],
    [["start", "--nodes", "0"], "--nodes"],
    [["start", "stray"], "stray"],
    [["status", "not-a-url"], '"not-a-url"'],
    [["command"], "missing required argument"],
    [["command", "GET x", "--url", "ftp://h"], "--url"],
    [["kv", "put", "a", "-Verbose"], "put -- before"],
    [["kv", "put", "a", "--version"], "put -- before"],
    [["lock", "job", "df", "--version"], "put -- before"],
    [["kv", "delete", "a", "--version=5"], "unknown option"],
    [["kv", "put", "a", "-h"], "nothing was done"],
    [["kv", "get", "-V"], "unknown option"],
    [["lock", "job", "df", "-h"], "nothing was done"],
    [["command", "SET", "x", "=", "--help"], "nothing was done"],
    [["get", "x"], "kv get KEY?"],
    [["info"], " status?"],
    [["--id", "A", "--port", "8000"], " node --id ID --port PORT --peers LIST?"],
    [["healthcheck"], " health?"],
    [["kv", "rm", "-recurse", "a"], "kv delete --prefix PREFIX?"],
    [["snapshot", "restore", "file"], "restore FILE"],
    [["members", "add", "D"], "--join"],
    [["backup"], "missing required argument"],
    [["backup", "file", "--url", "127.0.0.1:8000", "--data-dir", "x"], "(for a stopped node), not both"],
    [["restore", "file", "--id", "A"], "--data-dir"],
    [["restore", "file", "--data-dir", "x", "--id", "status"], '"status" is reserved as a route name'],
    [["\u001b[31mfoo"], "unknown command '\\u001b[31mfoo'"],
  ])("the arguments %j give exit code 2 and their cause on stderr", async (args, message) => {
    const { code, stdout, stderr } = await run(...args);
    expect(code).toBe(2);
    expect(stdout).toBe("");
    expect(stderr).toContain(message);
    if (args.length > 0) expect(stderr).toMatch(/\nRun '.* --help' for usage\.\n$/);
    expect(stderr).not.toContain("    at ");
    expect(stderr).not.toContain("\u001b");
    if (args.length > 0) expect(stderr).toMatch(/^raft-lite: /);
  });
});

describe("exit code 1, one line on stderr", () => {
  /** No process listens on these ports. */
  let reserved: ReservedPorts;
  beforeAll(async () => {
    reserved = await reservePorts(2);
  });
  afterAll(() => reserved.release());

  test.each([
    [["node", "--id", "A", "--secret-file", "/nowhere/secret"], "/nowhere/secret"],
    [["start", "--port", "1", "--nodes", "1", "--data-dir", "/dev/null/x"], "/dev/null/x"],
    [["restore", "/nowhere/file", "--data-dir", "/nowhere/data", "--id", "A"], "cannot read /nowhere/file"],
    [["backup", "/nowhere/file", "--data-dir", "/nowhere/data"], "/nowhere/data contains no node data"],
  ])("the arguments %j give exit code 1 and one line on stderr", async (args, message) => {
    const { code, stderr } = await run(...args);
    expect(code).toBe(1);
    expect(stderr).toMatch(/^raft-lite: [^\n]*\n$/);
    expect(stderr).toContain(message);
  });

  test("sending a command to a node that is not running exits with 1", async () => {
    const host = `127.0.0.1:${reserved.ports[0]}`;
    const { code, stderr } = await run("command", "SET x=5", "--url", host);
    expect(code).toBe(1);
    expect(stderr).toMatch(/^raft-lite: [^\n]*\n$/);
    expect(stderr).toContain(`cannot reach ${host}: connection refused`);
  });

  test("`status` without a quorum prints its table and exits with 1", async () => {
    const [first, second] = reserved.ports.map((port) => `127.0.0.1:${port}`) as [string, string];
    const { code, stdout, stderr } = await run("status", first, `http://${second}/`);
    expect({ code, stderr }).toEqual({ code: 1, stderr: "" });
    expect(stdout).toContain(`http://${first}  (connection refused)`);
    expect(stdout).toContain(`http://${second}  (connection refused)`);
    const json = await run("status", "--json", first);
    expect(JSON.parse(json.stdout)).toMatchObject({ quorum: false, leader: null });
  });
});
