import { expect, test } from "vitest";
import { NO_PROBE_HEADER } from "../../../../shared/protocol/no-probe.ts";
import type { Script, ScriptedNetwork, Seen } from "../support.ts";
import { A, B, C, json, problem, refused, scripted, silent, useVirtualTimeInEachTest } from "../support.ts";
import { follow, OneKey, pass, texts } from "../watch/support.ts";

/** Tests that the client probes a node during a blocking read, so that it notices when the node freezes. */

useVirtualTimeInEachTest();

const probesOf = ({ seen }: ScriptedNetwork) => seen.filter(({ path }) => path === "/health");
const readsOf = ({ seen }: ScriptedNetwork) => seen.filter(({ path }) => path.startsWith("/v1/kv/"));

/** Creates fake nodes that share one key. A frozen node sends no responses, even to requests from before the freeze. */
function cluster(nodes = [A, B, C], health: Script = () => json({ ok: true })) {
  const store = new OneKey();
  store.set("old");
  const frozen = new Set<string>();
  const script = async (seen: Seen) => {
    const reply = await (seen.path === "/health" ? health(seen) : store.answer(seen));
    return frozen.has(seen.node) ? await silent(seen) : reply;
  };
  return { store, frozen, ...scripted(script, { nodes }) };
}

test.each([100, 1900, 13_000])(
  "a watch whose node freezes after %i ms fails over within 1.7 s",
  async (ms) => {
    const { store, frozen, client, network } = cluster();
    const errors: string[] = [];
    const watch = follow(client.watch("x", { onRetry: ({ code }) => errors.push(code) }));
    await pass(ms);
    frozen.add(readsOf(network).at(-1)!.node);
    store.set("new");
    await pass(1700);
    expect(texts(watch.seen)).toEqual(["old", "new"]);
    expect(errors).toEqual(["timeout"]);
    await watch.stop();
  },
);

test("a watch fails over if its node freezes in the middle of a response", async () => {
  const { store, frozen, client, network } = cluster();
  const { script } = network;
  network.script = async (seen) => {
    const reply = await script(seen);
    if (frozen.size > 0 || !seen.query.has("index")) return reply;
    frozen.add(seen.node);
    return new Response(new ReadableStream({ start: (body) => body.enqueue(Uint8Array.of(0x5b)) }), reply);
  };
  const watch = follow(client.watch("x"));
  await pass(100);
  store.set("new");
  await pass(1700);
  expect(texts(watch.seen)).toEqual(["old", "new"]);
  await watch.stop();
});

test("all watches of a client share the health probes of a node, and all fail over when it freezes", async () => {
  const { store, frozen, client, network } = cluster([A, B]);
  const watches = Array.from({ length: 20 }, () => follow(client.watch("x")));
  await pass(10_500);
  expect(probesOf(network)).toHaveLength(2 * 10);
  expect(readsOf(network)).toHaveLength(2 * 20);
  frozen.add(A);
  store.set("new");
  await pass(1700);
  for (const watch of watches) {
    expect(texts(watch.seen)).toEqual(["old", "new"]);
    await watch.stop();
  }
});

test.each([
  ["is unhealthy", problem(503, "unhealthy"), 8 + 5],
  ["accepts no new connections", refused, 8],
])("a watch does not fail over if its health probe finds that the node %s", async (_what, health, total) => {
  const { client, network } = cluster([A, B], health);
  const watch = follow(client.watch("x"));
  await pass(8500);
  const ownProbes = probesOf(network).filter(({ node }) => node === network.asked[0]);
  expect([readsOf(network).length, ownProbes.length, probesOf(network).length]).toEqual([2, 8, total]);
  await watch.stop();
});

test("a node that keeps answering is not probed", async () => {
  const { store, client, network } = cluster();
  const watch = follow(client.watch("x"));
  for (let change = 0; change < 5; change++) {
    await pass(900);
    store.set(String(change));
  }
  expect(probesOf(network)).toEqual([]);
  await watch.stop();
});

test("the client does not probe its only node, or a node that has opted out of probes", async () => {
  const [alone, billed] = [cluster([A]), cluster()];
  billed.network.script = async (seen) => {
    const reply = await billed.store.answer(seen);
    reply.headers.set(NO_PROBE_HEADER, "1");
    return reply;
  };
  const watches = [alone, billed].map(({ client }) => follow(client.watch("x")));
  await pass(9000);
  expect([...probesOf(alone.network), ...probesOf(billed.network)]).toEqual([]);
  for (const watch of watches) await watch.stop();
});

test("a watch reports an error if all nodes are silent", async () => {
  const { frozen, client } = cluster();
  const errors: string[] = [];
  const watch = follow(client.watch("x", { onRetry: ({ code }) => errors.push(code) }));
  await pass(100);
  for (const node of [A, B, C]) frozen.add(node);
  await pass(3500);
  expect(errors).toEqual([]);
  await pass(700);
  expect(errors).toEqual(["timeout"]);
  await watch.stop();
});
