import { expect, test, vi } from "vitest";
import { createCaller, TRANSPORT } from "../../../../shared/client/caller.ts";
import { getCall } from "../../../../shared/client/calls/reads.ts";
import { Client } from "../../../../shared/client/client.ts";
import { sleep } from "../../../../shared/client/deadline.ts";
import type { ClientTransport } from "../../../../shared/client/transport/exchange.ts";
import { fetchTransport } from "../../../../shared/client/transport/fetch-transport.ts";
import { perform } from "../../../../shared/client/transport/perform.ts";
import {
  json,
  ScriptedNetwork,
  scripted,
  silent,
  status,
  success,
  useVirtualTimeInEachTest,
} from "../support.ts";
import { follow, OneKey, pass, texts } from "../watch/support.ts";

/** Tests that slow TLS handshakes cause no further ones, and still hide no frozen node. */

useVirtualTimeInEachTest();

const NODES = ["https://a.test", "https://b.test", "https://c.test"];

/** A client whose transport pools and reports its connections, as that of Node does. */
function pooled(handshakeMs: number) {
  const store = new OneKey();
  store.set("old");
  const frozen = new Set<string>();
  const network = new ScriptedNetwork(NODES, async (seen) => {
    if (seen.path === "/status") return status(seen.node, seen.node === NODES[0] ? "Leader" : "Follower");
    const reply = seen.path === "/health" ? json({}) : await store.answer(seen);
    return frozen.has(seen.node) ? await silent(seen) : reply;
  });
  const idle: string[] = [];
  const handshakes: { url: string; target: string }[] = [];
  const connectAndSend: ClientTransport = async (url, request, deadline, onProgress) => {
    request.onConnecting?.(true);
    if (idle.includes(url)) idle.splice(idle.indexOf(url), 1);
    else {
      handshakes.push({ url, target: request.target });
      await new Promise((resolve) => frozen.has(url) || setTimeout(resolve, handshakeMs));
    }
    request.onConnecting?.(false);
    if (deadline.reason !== null) return void idle.push(url);
    const exchanged = await fetchTransport(network.fetch)(url, request, deadline, onProgress);
    if (exchanged?.type === "reply") idle.push(url);
    return exchanged;
  };
  const transport: ClientTransport = (...args) => Promise.race([args[2].whenOver(), connectAndSend(...args)]);
  return {
    store,
    frozen,
    network,
    handshakes,
    client: new Client({ nodes: NODES }, { [TRANSPORT]: transport }),
  };
}

test.each([
  [1800, 2],
  [4000, 3],
])("with handshakes of %i ms, a watch and its probes need %i", async (ms, count) => {
  const { client, handshakes } = pooled(ms);
  const watch = follow(client.watch("x"));
  await pass(15_000);
  expect(texts(watch.seen)).toEqual(["old"]);
  expect(handshakes).toHaveLength(count);
  await watch.stop();
});

test("a watch leaves a frozen node within 3 s, although its probe's handshake never ends", async () => {
  const { client, store, frozen, network } = pooled(10);
  const watch = follow(client.watch("x"));
  await pass(50);
  frozen.add(network.asked[0]!);
  store.set("new");
  await pass(2900);
  expect(texts(watch.seen)).toEqual(["old", "new"]);
  await watch.stop();
});

test("a read on an open connection leaves a frozen node as early as without TLS", async () => {
  const { client, frozen } = pooled(10);
  await success(client.get("x"));
  await pass(50);
  frozen.add(NODES[0]!);
  const startedAt = performance.now();
  await success(client.get("x"));
  expect(performance.now() - startedAt).toBeLessThanOrEqual(1500);
});

test("at most one probe opens a connection to each node", async () => {
  const { client, frozen, handshakes } = pooled(10);
  const watches = Array.from({ length: 9 }, () => follow(client.watch("x")));
  await pass(100);
  for (const node of NODES) frozen.add(node);
  await pass(9000);
  expect(
    handshakes
      .filter(({ target }) => target === "/health")
      .map(({ url }) => url)
      .sort(),
  ).toEqual(NODES);
  for (const watch of watches) await watch.stop();
});

test("over fetch, a slow first response from a TLS node causes no probe", async () => {
  const script = vi.fn(async (seen) => {
    await sleep(1800, seen.signal);
    return await new OneKey().answer(seen);
  });
  await success(scripted(script, { nodes: NODES }).client.get("x", { stale: true }));
  expect(script).toHaveBeenCalledOnce();
});

test("a slow handshake keeps its time limit if the node asks for no probes meanwhile", async () => {
  const transport: ClientTransport = (_url, request, deadline) => {
    request.onConnecting?.(true);
    return deadline.whenOver();
  };
  const caller = createCaller({ nodes: NODES }, transport);
  const node = caller.nodes.all[0]!;
  const onError = vi.fn();
  perform(caller, { ...getCall("x"), ask: node, isOnce: true }).catch(onError);
  await pass(500);
  node.refusesProbes = true;
  await pass(2000);
  expect(onError).toHaveBeenCalledWith(expect.objectContaining({ code: "timeout" }));
});
