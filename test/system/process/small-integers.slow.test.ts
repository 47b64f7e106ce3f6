import { readFileSync } from "node:fs";
import { Agent } from "node:http";
import { join } from "node:path";
import { expect } from "vitest";
import { createClient } from "../../../shared/client/client.ts";
import { Cluster } from "../../support/process/cluster.ts";
import { call } from "../../support/process/http.ts";
import type { Launcher } from "../../support/process/node.ts";
import { ProcessNode } from "../../support/process/node.ts";
import { BIN } from "../../support/process/sandbox.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

/** A line of `--trace-generalization` for a field that held small integers (s), and holds floats (d) from now on. */
const TURNED_FLOAT = /^\[generalizing\](\w+):s\{.*?\}->d\{/;
const INDEX_FIELD = /index|revision|^(first|last|committed|floor|size)$/i;

/** These make one round of compaction due: together they write over 16 MiB. */
const ROUNDS = 12;
const CLIENTS = 16;

test("under a mixed load, V8 turns no index, and no field of a key's record, into a float", async ({
  sandbox,
}) => {
  const ids = ["A", "B", "C"];
  const ports = await sandbox.ports(3);
  const traceOf = (name: string) => join(sandbox.directory, `${name}.trace`);
  // The trace goes to a file, because V8 does not retry a write to a full pipe.
  const launcher: Launcher = {
    directory: sandbox.directory,
    raftLite: (name, args, options) => {
      const node = [process.execPath, "--trace-generalization", BIN, ...args];
      return sandbox.run(name, "sh", ["-c", 'exec "$@" > "$0"', traceOf(name), ...node], options);
    },
  };
  const urls = ports.map((port) => `http://127.0.0.1:${port}`);
  const cluster = new Cluster(
    ids.map((id, at) => {
      const words = ["--host", "127.0.0.1", "--peers", urls.toSpliced(at, 1).join()];
      return new ProcessNode(launcher, { id, port: ports[at]!, words });
    }),
  );
  cluster.start();
  await cluster.leader();

  const agent = new Agent({ keepAlive: true });
  sandbox.atEnd(() => agent.destroy());
  const load = async (_: unknown, number: number) => {
    const url = urls[number % 3]!;
    const client = createClient({ nodes: urls });
    const send = async (method: string, path: string, body = "") =>
      expect((await call(url + path, { method, body, agent })).status).toBe(200);
    for (let round = 0; round < ROUNDS; round++) {
      const keys = Array.from({ length: 64 }, (_, at) => `${number}/${round % 4}/${at}`);
      const value = String(round).padEnd(1000, "v");
      await client.batch(keys.map((key) => ({ put: key, value })));
      const steps = keys.map((Key) => ({ KV: { Verb: "set", Key, Value: btoa(`${value}!`) } }));
      await send("PUT", "/v1/txn", JSON.stringify(steps));
      await send("PUT", `/v1/kv/${keys[0]}?flags=${round}`, value);
      await send("GET", `/v1/kv/${keys[1]}`);
      await send("GET", `/v1/kv/${number}/0/?recurse`);
      await send("DELETE", `/v1/kv/${keys[2]}`);
      await client.put(`expiring/${number}/${round}`, value, { expireInMs: 1000 });
      await (await client.lock(`lock-${number % 4}`)).release();
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, load));
  await until("all nodes have compacted their logs", async () =>
    (await cluster.statuses("?log=all")).every(({ logStart }) => logStart > 0),
  );
  for (const node of cluster.nodes) await node.stop();

  const lines = ids.flatMap((id) => readFileSync(traceOf(`node ${id}`), "utf8").split("\n"));
  const floats = lines.filter((line) => TURNED_FLOAT.test(line) && !line.includes(" at node:"));
  // Times are floats, so an empty list means that V8 has changed its trace.
  expect(floats).not.toEqual([]);
  expect(floats.filter((line) => INDEX_FIELD.test(TURNED_FLOAT.exec(line)![1]!))).toEqual([]);
  expect(floats.filter((line) => /staged-changes|key-record|key-index|key-tables/.test(line))).toEqual([]);
});
