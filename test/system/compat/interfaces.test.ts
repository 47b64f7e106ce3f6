import { describe, expect, test } from "vitest";
import { createClient } from "../../../exports/client.ts";
import { createHandler } from "../../../exports/http.ts";
import { defineObject } from "../../../exports/main.ts";
import type { StateMachine } from "../../../exports/node.ts";
import { defineStateMachine, RaftNode } from "../../../exports/node.ts";
import { simulate } from "../../../exports/sim.ts";
import { KeyValueStore } from "../../../exports/store.ts";
import { Bench } from "./interfaces/bench.ts";
import * as v0_1 from "./interfaces/release-0.1.ts";
import * as v0_2 from "./interfaces/release-0.2.ts";
import * as v0_3 from "./interfaces/release-0.3.ts";
import * as v0_4 from "./interfaces/release-0.4.ts";
import * as v0_5 from "./interfaces/release-0.5.ts";
import * as v0_6 from "./interfaces/release-0.6.ts";

/**
 * These tests run implementations of each release's interfaces, which `npm run check` compiles against the current types.
 * Each release that extends them adds one file.
 */

const IDS = ["A", "B", "C"];

type Written = Pick<typeof v0_1, "nodeOptions" | "storeReader" | "handlerOptions" | "nodeApi" | "send">;

async function cluster(written: Written, create: () => StateMachine) {
  const bench = new Bench();
  const nodes: RaftNode[] = [];
  for (const id of IDS) {
    const machine = create();
    const peers = IDS.filter((other) => other !== id).map(bench.addressOf);
    const node = await RaftNode.open(written.nodeOptions(bench, id, peers, machine));
    const store = machine instanceof KeyValueStore ? written.storeReader(machine) : null;
    const options = { ...written.handlerOptions(bench), acceptText: machine.acceptText?.bind(machine) };
    bench.handlers.set(bench.addressOf(id), createHandler(written.nodeApi(node), store, options));
    nodes.push(node);
  }
  for (const node of nodes) node.start();
  await bench.until(() => nodes.every((node) => node.health().healthy));
  const ask = async (path: string, init?: RequestInit) => {
    const reply = await bench.settle(bench.fetch(new Request(bench.addressOf("A") + path, init)));
    return `${reply.status} ${await reply.text()}`;
  };
  const stop = async () => {
    await bench.settle(Promise.all(nodes.map((node) => node.stop())));
    expect(bench.errors).toEqual([]);
  };
  const client = createClient({ nodes: IDS.map(bench.addressOf), fetch: written.send(bench) });
  return { bench, client, ask, stop };
}

describe.each([
  ["0.1", v0_1],
  ["0.2", v0_2],
  ["0.3", v0_3],
  ["0.4", v0_4],
  ["0.5", v0_5],
  ["0.6 to 0.11", v0_6],
])("interfaces implemented as %s defined them", (_release, written) => {
  test("custom implementations of an earlier release's interfaces still serve keys, application routes and peer RPCs", async () => {
    const { bench, client, ask, stop } = await cluster(written, () => new KeyValueStore());
    expect(await bench.settle(client.put("a/b", "1", { cas: 0 }))).toMatchObject({ ok: true });
    expect(await ask("/v1/kv/a/c?cas=0", { method: "PUT", body: "2" })).toBe("200 true");
    expect((await bench.settle(client.get("a/c")))?.text()).toBe("2");
    expect(await ask("/echo", { method: "POST", body: "mine" })).toBe("200 mine");
    const reads = [
      "kv/a?recurse",
      "kv/?keys",
      "kv/a/b?stale",
      "kv/a?recurse&index=1",
      "status/leader",
      "observe",
      "observe/keys",
      "observe/list?after=a",
      "observe/key?key=a/b",
      "observe/locks",
      "observe/sessions",
    ];
    for (const path of ["/status", "/health", "/metrics", ...reads.map((read) => `/v1/${read}`)])
      expect(await ask(path), path).toMatch(/^200 /);
    await stop();
    expect([...bench.calls].sort().join(" ")).toBe(
      "applied durable onEvent onPeerRequest opened served stopped worked",
    );
  });

  test.each([
    ["by hand", written.stateMachine, ""],
    ["with `defineStateMachine`", () => defineStateMachine(written.definition).create(), "add "],
  ])(
    "custom implementations of an earlier release's interfaces still replicate a state machine written %s",
    async (_how, create, verb) => {
      const { bench, client, stop } = await cluster(written, create);
      await bench.settle(client.command(`${verb}2`));
      expect(await bench.settle(client.command(`${verb}3`))).toMatchObject({ result: 5 });
      await stop();
    },
  );

  test("a state machine and clients written for a released version pass a simulation", async () => {
    const { violation } = await simulate(written.stateMachine, written.clients(), { seed: 1 });
    expect(violation).toBeNull();
  });
});

test("a schema implemented as release 0.5 defined it still checks a command's argument", async () => {
  const { create } = defineObject({
    initial: () => ({ sum: 0 }),
    schemas: { add: v0_5.numberSchema },
    commands: { add: (state, amount: number) => (state.sum += amount) },
  });
  const { bench, client, stop } = await cluster(v0_5, create);
  expect(await bench.settle(client.command("add 2"))).toMatchObject({ result: 2 });
  await expect(bench.settle(client.command('add "2"'))).rejects.toMatchObject({ code: "bad-argument" });
  await stop();
});
