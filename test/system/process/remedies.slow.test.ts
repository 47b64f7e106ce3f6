import { existsSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { delimiter, dirname, join } from "node:path";
import { describe, expect } from "vitest";
import type { Cluster } from "../../support/process/cluster.ts";
import type { ProcessNode } from "../../support/process/node.ts";
import type { Running } from "../../support/process/running.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";

/** Each test provokes a message, takes the remedy from its text, and types that into a shell. */

const TERMINAL: NodeJS.ProcessEnv = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(npm_|INIT_CWD)/i.test(name))),
  npm_config_update_notifier: "false",
  // Keep npm offline, so that a wrong `npx` command fails instead of contacting the registry.
  npm_config_offline: "true",
};

function type(sandbox: Sandbox, line: string, cwd = sandbox.directory, env: NodeJS.ProcessEnv = {}): Running {
  return sandbox.run(line, "sh", ["-c", line], { cwd, env: { ...TERMINAL, ...env } });
}

/** Waits for the first output line that matches `pattern`, and returns its first capture group. */
async function printed(running: Running, pattern: RegExp): Promise<string> {
  return pattern.exec(await running.line(pattern))![1]!;
}

async function succeeds(running: Running): Promise<string> {
  expect((await running.ended()).code, running.transcript()).toBe(0);
  return running.stdout;
}

async function interrupt(running: Running): Promise<void> {
  running.signalGroup("SIGINT");
  await running.ended();
}

describe("`npm start`", () => {
  /** Returns a port, directory and flags for `start`. Reserves 11 ports, because `start` suggests the port ten higher. */
  async function place(sandbox: Sandbox): Promise<{ port: number; directory: string; flags: string }> {
    const [port] = (await sandbox.ports(11)) as [number];
    const directory = join(sandbox.directory, "my state");
    return { port, directory, flags: `--nodes 1 --port ${port} --data-dir '${directory}'` };
  }

  test("`npm start` suggests a working command if its port is in use", async ({ sandbox }) => {
    const { port, directory, flags } = await place(sandbox);
    const server = createServer().listen(port, "127.0.0.1");
    sandbox.atEnd(() => server.close());
    const line = await printed(
      type(sandbox, `npm start -- ${flags}`, CHECKOUT),
      /is in use; .* with: (npm .*)/,
    );
    await type(sandbox, line, CHECKOUT).line(`[Node A] Started on port ${port + 10}`);
    expect(existsSync(join(directory, "A"))).toBe(true);
  });

  test("`npm start` suggests working commands when run twice, or with another number of nodes", async ({
    sandbox,
  }) => {
    const { port, flags } = await place(sandbox);
    const first = type(sandbox, `npm start -- ${flags}`, CHECKOUT);
    await first.line(/Became Leader/);
    const second = await printed(
      type(sandbox, `npm start -- ${flags}`, CHECKOUT),
      /second cluster with: (.*)/,
    );
    await type(sandbox, second, CHECKOUT).line(`[Node A] Started on port ${port + 10}`);
    await interrupt(first);
    const larger = type(sandbox, `npm start -- ${flags} --nodes 3`, CHECKOUT);
    await type(sandbox, await printed(larger, /start it with `(.*?)`/), CHECKOUT).line(/Became Leader/);
  });

  test("`npm start` suggests a working command if its directory cannot be created", async ({ sandbox }) => {
    const { port, directory, flags } = await place(sandbox);
    writeFileSync(directory, "");
    const refused = type(sandbox, `npm start -- ${flags}`, CHECKOUT);
    const line = await printed(refused, /choose a writable DIR and run: (npm .*)/);
    const other = line.replace("--data-dir DIR", `--data-dir '${directory}-2'`);
    await type(sandbox, other, CHECKOUT).line(`[Node A] Started on port ${port}`);
  });

  test.for(["--port PORT", "--port=PORT"])(
    "`npm start` suggests a corrected command if %s is given before npm's `--` separator",
    async (flag, { sandbox }) => {
      const { port, directory } = await place(sandbox);
      const typed = `npm start ${flag.replace("PORT", String(port))} -- --nodes 1 --data-dir '${directory}'`;
      const line = await printed(
        type(sandbox, typed, CHECKOUT),
        /npm treated --port as its own configuration\. Run: (.*)/,
      );
      await type(sandbox, line, CHECKOUT).line(`[Node A] Started on port ${port}`);
    },
  );

  test("`npm start` lists all flags that npm consumed because they came before the `--` separator", async ({
    sandbox,
  }) => {
    const refused = type(sandbox, "npm start --nodes 0 --port 0", CHECKOUT);
    await refused.line(
      /treated --nodes and --port as its own configuration; pass the same flags after npm start --$/,
    );
  });

  test("`npm start`'s command to delete the data works when npm was run from another directory", async ({
    sandbox,
  }) => {
    const { port } = await place(sandbox);
    const relativeToCheckout = `${"../".repeat(CHECKOUT.split("/").length)}${sandbox.directory.slice(1)}/state`;
    const deep = sandbox.folder("a/".repeat(CHECKOUT.split("/").length + 1));
    const flags = `--nodes 1 --port ${port} --data-dir '${relativeToCheckout}'`;
    const running = type(sandbox, `npm --prefix '${CHECKOUT}' start -- ${flags}`, deep);
    await running.line(/Became Leader/);
    await interrupt(running);
    await succeeds(type(sandbox, await printed(running, /^Reset: +press Ctrl\+C, then run (.*)/), deep));
    expect(existsSync(join(sandbox.directory, "state"))).toBe(false);
  });
});

describe("after a start without --peers", () => {
  const TO_DISCARD = /To discard the data .* and run: (rm -r .*)/;

  /** Returns a stopped cluster in which each node in `ids` once ran without --peers, and so bootstrapped its own cluster. */
  async function withForgotten(sandbox: Sandbox, ids: string): Promise<Cluster> {
    const cluster = await sandbox.cluster("ABC");
    for (const id of ids) {
      const alone = sandbox.node({ id, port: cluster.node(id).port, words: [] });
      await alone.start().line(/Became Leader/);
      await alone.commandWithRetry("SET alone=1");
      await alone.stop();
    }
    return cluster;
  }

  async function startAfresh(sandbox: Sandbox, node: ProcessNode): Promise<void> {
    const line = await printed(node.process, TO_DISCARD);
    await node.stop();
    await succeeds(type(sandbox, line));
    node.start();
  }

  async function expectOneCluster(cluster: Cluster): Promise<void> {
    await cluster.untilVoters(cluster.nodes);
    await cluster.node("A").commandWithRetry("SET x=1");
    expect((await cluster.converged()).log.map(({ cmd }) => cmd)).toEqual(["SET x=1"]);
  }

  test.for(["A", "ABC"])(
    "after %s first ran without --peers, the suggested reset command leads to one cluster",
    async (ids, { sandbox }) => {
      const cluster = await withForgotten(sandbox, ids);
      cluster.start();
      for (const id of ids) await startAfresh(sandbox, cluster.node(id));
      await expectOneCluster(cluster);
    },
  );

  test("a node that first ran without --peers can be reset and join the cluster that its peers formed", async ({
    sandbox,
  }) => {
    const cluster = await withForgotten(sandbox, "A");
    for (const id of "BC") cluster.node(id).start();
    await cluster.node("B").commandWithRetry("GET x");
    cluster.node("A").start();
    await startAfresh(sandbox, cluster.node("A"));
    await expectOneCluster(cluster);
    for (const id of "BC") expect(cluster.node(id).lines.join("\n")).not.toMatch(TO_DISCARD);
  });

  test("a node that first ran without --peers keeps its data if a peer runs the suggested join command", async ({
    sandbox,
  }) => {
    const cluster = await sandbox.cluster("ABC");
    const [a, b] = [sandbox.node({ id: "A", port: cluster.node("A").port, words: [] }), cluster.node("B")];
    await a.start().line(/Became Leader/);
    await a.commandWithRetry("SET alone=1");
    const line = await printed(b.start(), /To add B to that cluster, stop this process and run: (.*)/);
    await a.process.line(TO_DISCARD);
    await b.stop();
    const joined = type(sandbox, line);
    await joined.line(/Joined the cluster as a voter/);
    expect(await b.get("alone")).toBe("1");

    // A's cluster now has a second member, so starting A with a peer list must not suggest deleting its data.
    await a.stop();
    await cluster
      .node("A")
      .start()
      .line(/Started on port/);
    await cluster.node("A").commandWithRetry("SET x=1");
    expect(cluster.node("A").lines.join("\n")).not.toMatch(TO_DISCARD);
  });
});

describe("how suggested commands invoke the CLI", () => {
  const HELP = /^Run '(.*--help)' for usage\.$/;

  test("in the checkout, suggested commands use npx raft-lite", async ({ sandbox }) => {
    const line = await printed(type(sandbox, "npx raft-lite restore", CHECKOUT), HELP);
    expect(line).toBe("npx raft-lite restore --help");
    expect(await succeeds(type(sandbox, line, CHECKOUT))).toMatch(/^Usage: raft-lite restore/);
  });

  test("after a global install, suggested commands use plain raft-lite", async ({ sandbox }) => {
    const bin = sandbox.folder("bin");
    symlinkSync(join(CHECKOUT, "bin/raft-lite.js"), join(bin, "raft-lite"));
    const env = { PATH: [bin, dirname(NODE), process.env.PATH].join(delimiter) };
    const line = await printed(type(sandbox, "raft-lite restore", sandbox.directory, env), HELP);
    expect(line).toBe("raft-lite restore --help");
  });

  test("outside a checkout or a global install, suggested commands use the script's path", async ({
    sandbox,
  }) => {
    const refused = sandbox.raftLite("node", ["node", "--id", "A", "--tls-cert", "node.pem"]);
    const line = await printed(refused, /To create them, see (.*)/);
    expect(line).not.toContain("npx");
    expect(await succeeds(type(sandbox, line))).toMatch(/^Usage: raft-lite certs/);
  });
});

test("the environment variable that `chaos` suggests enables fault injection", async ({ sandbox }) => {
  const [port] = (await sandbox.ports(1)) as [number];
  const cut = () => sandbox.raftLite("chaos", ["chaos", "cut", "A", "--url", `127.0.0.1:${port}`]);
  const plain = sandbox.node({ id: "A", port, words: [] });
  await plain.start().line(/Became Leader/);
  const [name, value] = (
    await printed(cut(), /fault injection is disabled on \S+\. Start a Node process with (\S+),/)
  ).split("=");
  await plain.stop();
  await sandbox
    .node({ id: "A", port, words: [], env: { [name!]: value } })
    .start()
    .line(/Became Leader/);
  const done = cut();
  await succeeds(done);
  expect(await succeeds(type(sandbox, await printed(done, /^To undo: (.*)/)))).toBe("A was reconnected\n");
});
