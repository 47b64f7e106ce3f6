import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import type { Client } from "../../../shared/client/client.ts";
import { checkStore } from "../../../sim/workloads/store/checker.ts";
import type { StoreAnswer, StoreOperation } from "../../../sim/workloads/store/operation.ts";
import { clientOver, NODE_TRANSPORTS } from "../../support/node-transports.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { DEFAULT_TIMING } from "../../support/process/timings.ts";
import { until } from "../../support/until.ts";
import { Recorder } from "../../verification/histories/recorder.ts";

const CLIENTS = 6;

type Step = readonly [StoreOperation, () => Promise<StoreAnswer>];

function put(client: Client, value: string): Step {
  return [
    { type: "write", form: "batch", atomic: false, steps: [{ type: "put", key: "x", value, on: null }] },
    async () => {
      const { ok, modifyIndex: index } = await client.put("x", value);
      return { type: "write", index: null, results: [{ ok, changed: true, index }] };
    },
  ];
}

function get(client: Client): Step {
  return [
    { type: "read", form: "index", target: { key: "x" }, mode: { type: "linearizable" } },
    async () => {
      const entry = await client.get("x");
      const items = entry ? [{ key: "x", value: entry.text(), modifyIndex: entry.modifyIndex }] : [];
      return { type: "read", index: null, items };
    },
  ];
}

test.for(NODE_TRANSPORTS)(
  "over $name, the clients' history is linearizable while nodes freeze, and each put takes effect once",
  async ({ create }, { sandbox }) => {
    const transport = create();
    const cluster = await sandbox.cluster("ABC", DEFAULT_TIMING);
    cluster.start();
    await cluster.leader();
    const nodes = cluster.nodes.map(({ url }) => url);
    const recorder = new Recorder();
    const rounds = Array.from({ length: CLIENTS }, () => 0);
    let isOver = false;
    const loops = rounds.map(async (_, number) => {
      const client = clientOver(transport, { nodes, timeoutMs: 30_000 });
      for (; !isOver; rounds[number]!++) {
        for (const [operation, call] of [put(client, `${number}-${rounds[number]}`), get(client)]) {
          const invocation = recorder.invoke(number, "any", 1, operation);
          recorder.end(invocation, { type: "ok", answer: await call() });
        }
        await sleep(10);
      }
    });
    const running = Promise.all(loops);
    const progress = (): Promise<unknown> => {
      const before = [...rounds];
      const hasAdvanced = () => rounds.every((count, number) => count >= before[number]! + 10);
      return Promise.race([running, until("ten more rounds of each client", hasAdvanced)]);
    };
    try {
      for (const role of ["leader", "follower", "leader", "leader"] as const) {
        await progress();
        const node = await cluster[role]();
        node.process.signal("SIGSTOP");
        await progress();
        // The node now finds the requests that the clients have resent elsewhere.
        node.process.signal("SIGCONT");
      }
      await progress();
    } finally {
      isOver = true;
    }
    await running;
    expect(checkStore(recorder.calls)).toBeNull();
    // The command indexes count each command that took effect.
    expect((await cluster.converged()).commitIndex + 1).toBe(rounds.reduce((sum, count) => sum + count));
    // A timeout would have taken 15 s.
    expect(Math.max(...recorder.calls.map((call) => call.endedMs - call.invokedMs))).toBeLessThan(5_000);
  },
);
