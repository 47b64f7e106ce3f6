import { copyFileSync, existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect } from "vitest";
import { quotedForWindows, removalLine } from "../../../cli/support/terminal/shell-text.ts";
import { probe } from "../../../ec2-node/peers/probe.ts";
import { blocksOf } from "../../package/tarball/blocks-of.ts";
import { call, post } from "../../support/process/http.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { CHECKOUT, test } from "../../support/process/sandbox-test.ts";
import { LONG_ELECTION_TIMEOUT } from "../../support/process/timings.ts";
import { until } from "../../support/until.ts";
import { hasWine, onDriveZ, Wine } from "./support/wine.ts";

/** The commands in Node for Windows, under Wine. */

const LAB_WITHIN_MS = 240_000;
const LONG_TIMEOUT = ["--host", "127.0.0.1", "--election-timeout", LONG_ELECTION_TIMEOUT];
const urlOf = (port: number) => `http://127.0.0.1:${port}`;
const statusAt = async (port: number) => JSON.parse((await call(`${urlOf(port)}/status`)).text);
const healthy = (port: number) =>
  until(`port ${port} is healthy`, async () => (await call(`${urlOf(port)}/health`)).status === 200);
const freed = (port: number) =>
  until(`nothing listens at port ${port}`, async () => (await probe(urlOf(port))) === "refused");
const send = (port: number, cmd: string) =>
  until(`${cmd} is answered`, async () => {
    const reply = await post(`${urlOf(port)}/command`, { cmd });
    return reply.status === 200 && (JSON.parse(reply.text) as { result: unknown; leader: string });
  });

/** Writes `NAME.cmd`, which prints its arguments as JSON and exits with 3. */
function writeEcho(sandbox: Sandbox, name: string): void {
  writeFileSync(join(sandbox.directory, "echo.cjs"), "console.log(JSON.stringify(process.argv.slice(2)))");
  writeFileSync(join(sandbox.directory, `${name}.cmd`), "@node echo.cjs %*\r\n@exit /b 3\r\n");
}

describe.skipIf(!hasWine)("on Windows", () => {
  let wine: Wine;
  beforeAll(() => {
    wine = new Wine();
    wine.install();
  });
  afterAll(() => wine.remove());

  async function singleNode(sandbox: Sandbox, ...flags: string[]) {
    const [port] = (await sandbox.ports(1)) as [number];
    const run = wine.raftLite(
      sandbox,
      "node",
      "--id",
      "A",
      "--host",
      "127.0.0.1",
      "--port",
      `${port}`,
      ...flags,
    );
    await run.prints(/Leader/);
    return { run, port, url: urlOf(port) };
  }

  test("the README's first use works in cmd.exe", async ({ sandbox }) => {
    const ports = await sandbox.ports(3);
    wine.raftLite(sandbox, "start", "--port", `${ports[0]}`);
    for (const port of ports) await healthy(port);
    const outputs: string[] = [];
    const urls = ports.map(urlOf);
    await fetch(`${urls[0]}/command`, { method: "POST", body: '{"cmd":"SET x=5"}' });
    for (const line of blocksOf("README.md", "sh")[3]!.trim().split("\n")) {
      // Redirect in cmd.exe, because under Wine `kv get` cannot fstat a file that a Unix process has opened.
      await wine.typed(sandbox, `set "RAFT_ADDRESS=${urls.join(",")}" && ${line} > output`).succeeds();
      outputs.push(readFileSync(join(sandbox.directory, "output"), "utf8"));
    }
    expect(outputs.filter((output) => output.trim() === "5")).toHaveLength(1);
    for (const port of ports) await healthy(port);
  });

  test("the lab's steps work on Windows: start, write, partition, kill, CTRL+C and reset", async ({
    sandbox,
  }) => {
    const ports = await sandbox.ports(3);
    const [first] = ports as [number];
    const url = urlOf(first);
    const start = () => wine.raftLite(sandbox, "start", "--port", `${first}`, "--data-dir", "my state/é");
    const killed = start();
    for (const port of ports) await healthy(port);

    writeEcho(sandbox, "curl");
    const curl = await wine.typed(sandbox, await killed.prints(/^Try: +(.*)$/m)).ended();
    expect(JSON.parse(curl.output)).toEqual(["-X", "POST", `${url}/command`, "-d", '{"cmd":"SET x=5"}']);
    await wine.typed(sandbox, await killed.prints(/in PowerShell: (.*)$/m)).succeeds();
    const cut = wine.typed(sandbox, `npx raft-lite chaos cut leader --command "SET x=7" --url ${url}`);
    const isolated = await cut.prints(/chaos reconnect (\w)/);
    await cut.succeeds();
    const other = ports["ABC".indexOf(isolated) === 0 ? 1 : 0]!;
    await send(other, "SET y=1");
    await wine.typed(sandbox, `npx raft-lite chaos reconnect --url ${url}`).succeeds();
    for (const port of ports) {
      await until("the uncommitted write is dropped", async () => {
        const log = JSON.stringify((await statusAt(port)).log);
        return log.includes("SET y=1") && !log.includes("SET x=7");
      });
    }
    expect(await wine.raftLite(sandbox, "status", ...ports.map(urlOf)).succeeds()).toContain("Leader");

    await killed.kill();
    for (const port of ports) await freed(port);
    const stopped = start();
    expect((await send(first, "GET x")).result).toBe("5");
    expect((await send(first, "GET y")).result).toBe("1");
    for (const port of ports) await healthy(port);
    stopped.pressCtrlC();
    expect(await stopped.succeeds()).not.toMatch(/unexpectedly/);
    // Check for a clean shutdown: a killed node would have left its write-ahead log and raft.pid behind.
    for (const id of "ABC")
      expect(readdirSync(join(sandbox.directory, "my state/é", id)).sort()).toEqual([
        "raft.sqlite",
        "raft.sqlite-synced",
        "trace",
      ]);
    await wine.raftLite(sandbox, "verify", "my state\\é").succeeds();

    await wine.typed(sandbox, await stopped.prints(/^Reset: .* then run (.*)$/m)).succeeds();
    expect(readdirSync(join(sandbox.directory, "my state"))).toEqual([]);
  });

  test("`backup`, `restore` and its printed commands, `members` and leadership transfer work on Windows", async ({
    sandbox,
  }) => {
    const old = await singleNode(sandbox);
    await send(old.port, "SET x=5");
    writeFileSync(join(sandbox.directory, "a backup"), "an older one");
    await wine.raftLite(sandbox, "backup", "a backup", "--force", "--url", old.url).succeeds();
    const refused = await wine.raftLite(sandbox, "backup", "b", "--data-dir", ".raft-lite\\A").ended();
    expect(refused.output).toMatch(
      /^raft-lite: The node in \.raft-lite\\A is running \(process \d+\)[^\n]*\n$/,
    );
    await old.run.kill();
    await freed(old.port);
    await wine.typed(sandbox, "npx raft-lite backup - --data-dir .raft-lite/A > redirected").succeeds();

    const [port, second] = (await sandbox.ports(3)) as [number, number];
    const restore = `npx raft-lite restore - --data-dir "R & D\\N" --id N --port ${port} < redirected`;
    const lines = await wine.typed(sandbox, restore).succeeds();
    await wine.raftLite(sandbox, "restore", "a backup", "--data-dir", "again", "--id", "N").succeeds();
    const flags = ["--id", "N", "--port", `${port}`, "--data-dir", "R & D\\N", ...LONG_TIMEOUT];
    const leader = wine.raftLite(sandbox, "node", ...flags);
    await healthy(port);
    const joiner = wine.typed(
      sandbox,
      `${/^ {2}(.* --join .*)$/m.exec(lines)![1]} ${LONG_TIMEOUT.join(" ")}`,
    );
    await until(
      "two voters",
      async () => (await call(`${urlOf(port)}/v1/members`)).text.split('"voter"').length === 3,
    );
    expect((await send(second, "GET x")).result).toBe("5");
    expect(await wine.raftLite(sandbox, "members", urlOf(second)).succeeds()).toMatch(/^A +voter/m);
    expect(existsSync(join(sandbox.directory, "R & D/A-new/raft.sqlite"))).toBe(true);

    expect((await send(port, "SET x=6")).leader).toBe("N");
    leader.pressCtrlC();
    await leader.succeeds();
    await joiner.prints(/Leader N hands over/);
  });

  test("`lock` runs a batch file with its arguments, and kills the process tree when the lock is lost", async ({
    sandbox,
  }) => {
    const { url } = await singleNode(sandbox);
    const lock = (...words: string[]) => wine.raftLite(sandbox, "lock", "job", "--url", url, "--", ...words);
    writeEcho(sandbox, "job");
    const words = ["a b", "c&d", 'say "e"'];
    const { code, output } = await lock("job", ...words).ended();
    expect([code, JSON.parse(output)]).toEqual([3, words]);
    expect((await lock("nothing").ended()).code).toBe(127);

    const [port] = (await sandbox.ports(1)) as [number];
    const server = `require("net").createServer().listen(${port}, "127.0.0.1", () => console.log("in", process.env.RAFT_LOCK_SESSION))`;
    writeFileSync(join(sandbox.directory, "server.cjs"), server);
    writeFileSync(join(sandbox.directory, "serve.cmd"), "@node server.cjs\r\n");
    const held = lock("serve");
    await call(`${url}/v1/session/destroy/${await held.prints(/^in (\S+)\n/m)}`, { method: "PUT" });
    expect((await held.ended()).code).toBe(76);
    await freed(port);
  });

  test("on Windows, `certs` prints working flags and renews a running node's certificate", async ({
    sandbox,
  }) => {
    const made = await wine.raftLite(sandbox, "certs", "my certs", "--hosts", "127.0.0.1").succeeds();
    const [port] = await sandbox.ports(1);
    const flags = /^Nodes: +(.*)$/m.exec(made)![1];
    await wine
      .typed(sandbox, `npx raft-lite node --id A --host 127.0.0.1 --port ${port} ${flags}`)
      .prints(/Leader/);
    await wine.raftLite(sandbox, "certs", "my certs").succeeds();
    const trust = /^Clients: (.*), or/m.exec(made)![1];
    await wine
      .typed(sandbox, `npx raft-lite command "SET x=5" --url https://127.0.0.1:${port} ${trust}`)
      .succeeds();
  });

  test("`lab --cmd` can kill a program started through cmd.exe, and leaves no process running", async ({
    sandbox,
  }) => {
    copyFileSync(join(CHECKOUT, "test/cli/lab/node.js"), join(sandbox.directory, "my node.mjs"));
    const template =
      'echo {port}>>ports && node "my node.mjs" --id {id} --port {port} --peers {addresses} --dir {dir}';
    const output = await wine
      .raftLite(sandbox, "lab", "--cmd", template, "--out", "my report")
      .succeeds(LAB_WITHIN_MS);
    expect(output).toContain("10 of 11 scenarios passed, 1 skipped.");
    expect(existsSync(join(sandbox.directory, "my report/report.html"))).toBe(true);
    for (const port of readFileSync(join(sandbox.directory, "ports"), "utf8").match(/\d+/g)!)
      await freed(Number(port));
  });

  test("`lab --each` gives cmd.exe the name of a folder unchanged", async ({ sandbox }) => {
    const name = "Ng, Zoë & %OS% {id}";
    copyFileSync(join(CHECKOUT, "test/cli/lab/node.js"), join(sandbox.folder(`class/${name}`), "raft.mjs"));
    const template =
      'cd /d {dir} && node "{submission}\\raft.mjs" --id {id} --port {port} --peers {addresses} --dir .';
    await wine
      .raftLite(sandbox, "lab", "--each", "class", "--scenarios", "1,2", "--cmd", template)
      .succeeds(LAB_WITHIN_MS);
    const table = readFileSync(join(sandbox.directory, "lab-report/class.csv"), "utf8");
    expect(table).toContain(`"${name}",passed`);
  });

  test("`startNode` works in an application on Windows", async ({ sandbox }) => {
    const entry = `file:///${onDriveZ(join(CHECKOUT, "exports/node-host.ts"))}`;
    const program = `
      const { startNode } = await import(${JSON.stringify(entry)});
      for (const round of [1, 2]) await (await startNode({ id: "A", host: "127.0.0.1", port: 0, dataDir: "a/b" })).stop();`;
    writeFileSync(join(sandbox.directory, "program.mjs"), program);
    await wine.node(sandbox, ["program.mjs"]).succeeds();
  });

  test("commands and paths that Windows does not support fail with a one-line error", async ({ sandbox }) => {
    const refusals = [
      [["service", "--id", "A"], /^raft-lite: .*systemd.*Linux/],
      [
        ["node", "--id", "NUL", "--host", "127.0.0.1", "--port", "0"],
        /^raft-lite: .*name NUL for a device.*\n$/,
      ],
      [
        ["start", "--port", `${(await sandbox.ports(3))[0]}`, "--data-dir", "a?"],
        /^raft-lite: .*not allow the name.*\n$/,
      ],
    ] as const;
    for (const [args, said] of refusals)
      expect((await wine.raftLite(sandbox, ...args).ended()).output).toMatch(said);
    expect(readdirSync(sandbox.directory)).toEqual([]);
  });

  test("arguments quoted for cmd.exe arrive unchanged, and the suggested delete command removes only the named directory", async ({
    sandbox,
  }) => {
    writeEcho(sandbox, "unused");
    const words = ["a b\\", "a&b|c", "a^b", "50%", "%PATH%", "x %PATH% y", "a,b=c", 'a"b&c', ""];
    const output = await wine
      .typed(sandbox, `node echo.cjs ${words.map(quotedForWindows).join(" ")}`)
      .succeeds();
    expect(JSON.parse(output)).toEqual(words);
    for (const name of ["in/a", "in/a&b", "in/a,b"]) sandbox.folder(name);
    for (const name of ["in/a&b", "in/a,b"]) await wine.typed(sandbox, removalLine(name, "win32")).succeeds();
    expect(readdirSync(join(sandbox.directory, "in"))).toEqual(["a"]);
  });
});
