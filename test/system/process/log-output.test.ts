import { readFileSync, statSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import { IS_WINDOWS } from "../../support/machine.ts";
import { call } from "../../support/process/http.ts";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

const put = (port: number, key: string) =>
  call(`http://127.0.0.1:${port}/v1/kv/${key}`, { method: "PUT", body: "1" });

describe("a node's log", { tags: "long" }, () => {
  test.for([
    [["--log-level", "notice"], {}, false],
    [[], { RAFT_LOG_LEVEL: "notice" }, false],
    [["--verbose"], { RAFT_LOG_LEVEL: "notice" }, true],
    [[], { RAFT_LOG_LEVEL: "debug" }, true],
  ] as const)(
    "with the flags %j and the variables %j, shows commands: %s",
    async ([flags, variables, showsCommands], { sandbox }) => {
      const [port] = await sandbox.ports(1);
      const words = ["node", "--id", "A", "--host", "127.0.0.1", "--port", String(port), ...flags];
      const running = sandbox.raftLite("A", words, { env: { ...process.env, ...variables } });
      await running.line(/Became Leader/);
      await put(port!, "color");
      running.signal("SIGINT");
      await running.ended();
      expect(/color|Entr(y|ies)/.test(running.stdout)).toBe(showsCommands);
      expect(running.stderr.includes("RAFT_LOG_LEVEL")).toBe(
        Object.values<string>(variables).includes("debug"),
      );
    },
  );

  test("an unknown --log-level is refused", async ({ sandbox }) => {
    const running = sandbox.raftLite("A", ["node", "--id", "A", "--log-level", "debug"]);
    expect(await running.ended()).toMatchObject({ code: 2 });
    expect(running.stderr).toContain("expected info or notice");
  });

  test.skipIf(IS_WINDOWS)("goes on when its file can grow again", async ({ sandbox }) => {
    const [port] = await sandbox.ports(1);
    const file = join(sandbox.directory, "node.log");
    const node = `'${NODE}' '${join(CHECKOUT, "bin/raft-lite.js")}' node --id A --host 127.0.0.1 --port ${port}`;
    // The file begins at the limit on a file's size, which is far above the size of the node's data.
    const script = `truncate -s 1G '${file}'; ulimit -f ${2 ** 21}; trap '' XFSZ; exec ${node} >> '${file}'`;
    sandbox.run("A", "sh", ["-c", script], { cwd: sandbox.directory });
    await until("the node serves", async () => (await put(port!, "lost")).status === 200);
    expect(statSync(file).size).toBe(2 ** 30);
    truncateSync(file);
    await put(port!, "logged");
    await until("the node logs again", () => readFileSync(file, "utf8").includes("logged"));
  });

  test.skipIf(process.platform !== "linux")(
    "says once that the node refuses connections",
    async ({ sandbox }) => {
      const [port] = await sandbox.ports(1);
      const node = `'${NODE}' '${join(CHECKOUT, "bin/raft-lite.js")}' node --id A --host 127.0.0.1 --port ${port}`;
      const running = sandbox.run("A", "sh", ["-c", `ulimit -n 512; exec ${node}`], {
        cwd: sandbox.directory,
      });
      await running.line(/Became Leader/);
      await put(port!, "x");
      const { headers } = await call(`http://127.0.0.1:${port}/v1/kv/x`);
      const watch = `http://127.0.0.1:${port}/v1/kv/x?index=${headers["x-consul-index"]}&wait=3s`;
      const replies = await Promise.all(Array.from({ length: 300 }, () => fetch(watch)));
      expect(replies.filter(({ status }) => status === 503).length).toBeGreaterThan(10);
      expect(running.count(/Warning: refusing new clients: .*limit of 256 connections/)).toBe(1);
    },
  );
});
