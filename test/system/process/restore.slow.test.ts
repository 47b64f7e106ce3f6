import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { expect } from "vitest";
import { hasTool } from "../../support/process/find-tool.ts";
import { call } from "../../support/process/http.ts";
import type { Running } from "../../support/process/running.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";
import { untilVoters } from "../../support/process/voters.ts";
import { until } from "../../support/until.ts";
import { releasesMissing, unpackRelease } from "../compat/support/release.ts";
import { storedBackup } from "../compat/support/released-data.ts";

const PROGRAM = `"${NODE}" "${join(CHECKOUT, "bin/raft-lite.js")}"`;
const SUMMARY = /^\S+: 1 keys, (\d+) bytes, index \d+, term \d+\n$/;

/** Runs a shell command, with `raft-lite` replaced by this checkout's CLI. */
function type(sandbox: Sandbox, line: string): Running {
  return sandbox.run("shell", "bash", ["-o", "pipefail", "-c", line.replaceAll("raft-lite ", `${PROGRAM} `)]);
}

async function ends(sandbox: Sandbox, line: string, code = 0): Promise<Running> {
  const running = type(sandbox, line);
  expect(await running.ended(), running.stderr).toEqual({ code, signal: null });
  return running;
}

/** Starts nodes with the shell commands found in the output `printed`. */
function follow(sandbox: Sandbox, printed: string): Running[] {
  const lines = printed
    .split("\n")
    .flatMap((line) => /(?:^ {2}|with: )(.* node --id .*)/.exec(line)?.[1] ?? []);
  return lines.map((line) => sandbox.run("node", "bash", ["-c", `exec ${line} --host 127.0.0.1`]));
}

/** Starts a node with one value that is larger than a pipe's buffer. Resolves with the node's URL. */
async function source(sandbox: Sandbox): Promise<string> {
  const cluster = await sandbox.cluster("A", ["--host", "127.0.0.1"]);
  cluster.start();
  const { url } = await cluster.leader();
  await call(`${url}/v1/kv/x`, { method: "PUT", body: "x".repeat(400_000) });
  return url;
}

test("if a backup is restored on all three nodes, each refuses to start and prints commands that form one cluster", async ({
  sandbox,
}) => {
  writeFileSync(join(sandbox.directory, "file"), storedBackup());
  const ports = await sandbox.ports(3);
  const list = ports.map((port) => `127.0.0.1:${port}`).join(",");
  const flags = "--host 127.0.0.1 --election-timeout 2500-3500 --verbose";
  const usual = (at: number) =>
    `raft-lite node --id ${"ABC"[at]} --port ${ports[at]} --data-dir "it's here/${"ABC"[at]}" ${flags}`;
  const printed = await Promise.all(
    [..."ABC"].map(async (id, at) => {
      await ends(sandbox, `raft-lite restore file --id ${id} --data-dir "it's here/${id}"`);
      const { stdout, stderr } = await ends(sandbox, `${usual(at)} --peers ${list}`, 1);
      expect(stdout).toBe("");
      return stderr;
    }),
  );
  expect(printed[1]).toContain(
    `node --id C --port ${ports[2]} --join http://127.0.0.1:${ports[1]} --host 127.0.0.1 --data-dir 'it'\\''s here/C-new' --election-timeout 2500-3500 --verbose\n`,
  );
  const [first] = follow(sandbox, printed[1]!);
  await untilVoters(`http://127.0.0.1:${ports[1]}`, ["A", "B", "C"]);

  const joining = await ends(sandbox, `${usual(0)} --join 127.0.0.1:${ports[1]}`, 1);
  expect(joining.stderr).toContain("To join, start with an empty directory");
  await first!.kill();
  await type(sandbox, `${usual(1)} --peers ${list}`).line(new RegExp(`Node B. Started on port ${ports[1]}`));
  await untilVoters(`http://127.0.0.1:${ports[1]}`, ["A", "B", "C"]);
});

test("the shell commands that `restore` prints create a cluster of three nodes", async ({ sandbox }) => {
  writeFileSync(join(sandbox.directory, "file"), storedBackup());
  const [port] = await sandbox.ports(3);
  follow(
    sandbox,
    (await ends(sandbox, `raft-lite restore file --id B --data-dir data --port ${port}`)).stdout,
  );
  await untilVoters(`http://127.0.0.1:${port}`, ["A", "B", "C"]);
});

test("`restore --advertise` sets the restored member's address", async ({ sandbox }) => {
  writeFileSync(join(sandbox.directory, "file"), storedBackup());
  const { stdout } = await ends(
    sandbox,
    "raft-lite restore file --id A --data-dir A --advertise 198.51.100.1:8000",
  );
  expect(stdout).toContain(
    "node --id C --port 8000 --data-dir C-new --join http://198.51.100.1:8000 --secret-file secret\n",
  );
  expect(readFileSync(join(sandbox.directory, "A/raft.sqlite"), "latin1")).toContain(
    "http://198.51.100.1:8000",
  );
});

test("a restored node starts with a --peers list that names only itself", async ({ sandbox }) => {
  writeFileSync(join(sandbox.directory, "file"), storedBackup());
  const [port] = await sandbox.ports(1);
  await ends(sandbox, `raft-lite restore file --id A --data-dir A --port ${port}`);
  type(
    sandbox,
    `raft-lite node --id A --data-dir A --host 127.0.0.1 --port ${port} --peers 127.0.0.1:${port}`,
  );
  await untilVoters(`http://127.0.0.1:${port}`, ["A"]);
});

test.skipIf(releasesMissing !== null)(
  "a node restored by release 0.2 refuses to start if `--peers` lists nodes that are not members yet",
  async ({ sandbox }) => {
    writeFileSync(join(sandbox.directory, "file"), storedBackup());
    const bin = join(unpackRelease("0.2").folder, "bin/raft-lite.js");
    await ends(sandbox, `"${NODE}" "${bin}" restore file --id A --data-dir A`);
    const [own, other] = await sandbox.ports(2);
    const line = `raft-lite node --id A --data-dir A --host 127.0.0.1 --port ${own} --peers 127.0.0.1:${other}`;
    follow(sandbox, (await ends(sandbox, line, 1)).stderr);
    await untilVoters(`http://127.0.0.1:${own}`, ["A", "B"]);
  },
);

test("`backup` and `restore` work through every kind of pipe", async ({ sandbox }) => {
  const from = `--url ${await source(sandbox)}`;
  const { stdout, stderr } = await ends(sandbox, `raft-lite backup - ${from} > file`);
  expect(stdout).toBe("");
  expect(Number(SUMMARY.exec(stderr)?.[1])).toBe(readFileSync(join(sandbox.directory, "file")).length);
  const lines = [
    `raft-lite backup - ${from} | raft-lite restore - TO`,
    `raft-lite backup /dev/stdout ${from} | raft-lite restore /dev/stdin TO`,
    `mkfifo fifo; raft-lite backup fifo ${from} & raft-lite restore fifo TO && wait $!`,
    "raft-lite restore <(raft-lite backup - --data-dir 0) TO",
    "raft-lite restore - TO < file",
  ];
  for (const [at, line] of lines.entries()) {
    const restored = await ends(sandbox, line.replace("TO", `--id N --data-dir ${at}`));
    expect(restored.stdout).toMatch(/^Restored 1 keys/);
    expect(readdirSync(join(sandbox.directory, String(at)))).toEqual(["raft.sqlite"]);
  }
});

test("a closed pipe, a full disk or a truncated response fails a backup with a one-line error", async ({
  sandbox,
}) => {
  const from = `--url ${await source(sandbox)}`;
  const gone = await ends(sandbox, `raft-lite backup - ${from} | head -c 1 > /dev/null`, 1);
  expect(gone.stderr).toBe("raft-lite: cannot write standard output: broken pipe\n");
  const limited = await ends(sandbox, `trap '' XFSZ; ulimit -f 390; raft-lite backup - ${from} > file`, 1);
  expect(limited.stderr).toBe("raft-lite: cannot write standard output: EFBIG\n");

  const server = createServer((_request, response) => void response.end(storedBackup().subarray(0, -1)));
  sandbox.atEnd(() => server.close().closeAllConnections());
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as AddressInfo;
  const cut = await ends(sandbox, `raft-lite backup - --url 127.0.0.1:${port} > file`, 1);
  expect(cut.stderr).toMatch(/^raft-lite: .* it is truncated.*\n$/);
});

test("restoring from a truncated, corrupt or empty pipe leaves the directory unchanged", async ({
  sandbox,
}) => {
  writeFileSync(join(sandbox.directory, "file"), storedBackup());
  mkdirSync(join(sandbox.directory, "empty"));
  for (const [writer, directory] of [
    ["head -c -1 file", "empty"],
    ["head -c -1 file", "new/below"],
    ["{ cat file; echo more; }", "new"],
    ["true", "new"],
  ]) {
    const { stderr } = await ends(
      sandbox,
      `${writer} | raft-lite restore - --id N --data-dir ${directory}`,
      1,
    );
    expect(stderr).toMatch(/^raft-lite: standard input is (corrupt|not a Raft Lite backup).*\n$/);
    expect(existsSync(join(sandbox.directory, "new"))).toBe(false);
    expect(readdirSync(join(sandbox.directory, "empty"))).toEqual([]);
  }
});

test("CTRL+C while `restore` waits for a pipe leaves no files behind", async ({ sandbox }) => {
  const running = type(
    sandbox,
    "mkfifo fifo; exec 3<> fifo; exec raft-lite restore fifo --id N --data-dir new/N",
  );
  await until("it reads", () => existsSync(join(sandbox.directory, "new/N/restore.unfinished/backup")));
  running.signal("SIGINT");
  expect(await running.ended()).toEqual({ code: 1, signal: null });
  expect(readdirSync(sandbox.directory)).toEqual(["fifo"]);
});

test.skipIf(!hasTool("script", ["--version"]))(
  "`backup` and `restore` refuse to use a terminal for the backup data",
  async ({ sandbox }) => {
    for (const words of ["backup - --data-dir A", "restore - --id A --data-dir A"]) {
      const { stdout } = await ends(sandbox, `script -qec 'raft-lite ${words}' /dev/null`, 2);
      expect(stdout).toMatch(/standard (in|out)put is a terminal/);
    }
  },
);
