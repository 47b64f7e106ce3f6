import { Client } from "../../../../shared/client/client.ts";
import type { LockOptions } from "../../../../shared/client/lock/lock.ts";
import type { Send } from "../../../../shared/client/transport/exchange.ts";
import type { HandlerOptions } from "../../../../shared/http/handler-options.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { refused } from "../support.ts";
import { breakOff, twoClients } from "./support.ts";

/** Starts real nodes in virtual time for any number of clients, and counts requests and log entries. */
export async function contended(ids: readonly string[] = ["A"], options: HandlerOptions = {}) {
  const cluster = await twoClients(ids);
  const { world, nodes, other, get, sessions } = cluster;
  const handlers = new WeakMap<object, Send>();
  const open = new Map<() => void, Machine>();
  /** Sends a request like `cluster.send`, but to a handler with `options`. */
  const send: Send = async (request) => {
    const machine = world.machines[nodes.indexOf(new URL(request.url).origin)]!;
    if (!machine.isUp) return await refused(request as never);
    const { node, store } = machine;
    if (!handlers.has(node)) handlers.set(node, machine.code.createHandler(node, store, options));
    const { promise, resolve, reject } = Promise.withResolvers<Response>();
    const cut = (): void => reject(new TypeError("fetch failed"));
    open.set(cut, machine);
    handlers.get(node)!(request).then(resolve, reject);
    return await promise.finally(() => open.delete(cut));
  };
  const counts = { requests: 0, bytes: 0, wakes: 0 };
  const counted: Send = async (request) => {
    counts.requests++;
    const reply = await send(request);
    if (request.url.includes("wait=") && !request.signal.aborted) counts.wakes++;
    const body = await reply.arrayBuffer();
    counts.bytes += body.byteLength;
    return new Response(body, reply);
  };
  const places = (): number =>
    [...world.leader.store.takenKeys()].filter((one) => one?.key.includes("/places/") && !one.isDelayed)
      .length;

  function contender(Library: typeof Client = Client) {
    const link = { send: counted };
    const client = new Library({ nodes, fetch: (request) => link.send(request) });
    const kill = (): void => {
      link.send = breakOff;
    };
    return { client, link, kill };
  }

  /** Starts a lock call, and resolves when the call is in the queue. */
  async function enqueue(client: Client, options: LockOptions = {}, name = "job") {
    const before = places();
    const call = new Waiting(client.lock(name, options));
    await world.until(() => places() > before);
    await world.run(30);
    return { call };
  }

  return {
    ...cluster,
    counts,
    counted,
    crash(machine: Machine): void {
      machine.crash();
      for (const [cut, at] of open) if (at === machine) cut();
    },
    places,
    contender,
    enqueue,
    entries: (): number => world.leader.raft.lastIndex,
    /** Lists the keys, sessions and lock-delays that remain. */
    remains: async () => [...(await get(other.keys(""))), ...sessions(), ...world.leader.store.takenKeys()],
  };
}

export function isJoin(body: string): boolean {
  return /"Verb":"lock","Key":"[^"]*\/places\//.test(body);
}
