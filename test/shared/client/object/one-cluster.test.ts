import { expect, test } from "vitest";
import { connect } from "../../../../shared/client/object/connect.ts";
import type { Send } from "../../../../shared/client/transport/exchange.ts";
import { createHandlerWith } from "../../../../shared/http/handler.ts";
import { objectRoutes } from "../../../../shared/http/object/object-route.ts";
import { till } from "../../../support/remote-object.ts";
import { begin, partsOf, restored } from "../../../support/virtual/backups.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { twoClients } from "../lock/support.ts";

/** A handle with one URL, which leads to `route.machine`. It has added 1 in the cluster of `first`. `route.proxy` can stand between. */
async function stage() {
  const { world, get } = await twoClients();
  let newest = till.create();
  const objects = new Map<Machine, typeof newest>();
  const program = () => (newest = till.create());
  const start = async (id: string, peers: string[] = []) => {
    const machine = world.add(id, peers);
    machine.program = program;
    await machine.start();
    objects.set(machine, newest);
    return machine;
  };
  const first = await start("X");
  const route: { machine: Machine; proxy?: Send | undefined } = { machine: first };
  const send: Send = (request) => {
    const { machine } = route;
    const routes: Parameters<typeof createHandlerWith>[0] = (context, table) => [
      ...table,
      ...objectRoutes(context, objects.get(machine)!),
    ];
    return createHandlerWith(routes, machine.node, null, {})(request);
  };
  const fetch: Send = (request) => (route.proxy ?? send)(request);
  const handle = () => connect<typeof till>({ nodes: ["http://127.0.0.1:9000"], fetch, timeoutMs: 5_000 });
  const shop = handle();
  await get(shop.add(1));
  const restore = async () => {
    const machine = await restored(world, partsOf(await begin(world, first)), { program });
    objects.set(machine, newest);
    return machine;
  };
  return { world, get, route, send, shop, handle, start, restore };
}

const FOREIGN = { code: "foreign-cluster", outcome: "unknown" };

test("a new cluster at a handle's URL executes none of its commands", async () => {
  const { world, get, route, shop, handle, start } = await stage();
  route.machine = await start("Y");
  await world.until(() => route.machine.leads);
  await expect(get(shop.add(10))).rejects.toMatchObject(FOREIGN);
  await expect(get(shop.add(10))).rejects.toMatchObject({ ...FOREIGN, outcome: "none" });
  expect(await get(handle().count())).toBe(0);
});

test("a command that waits at an empty node is not executed by the cluster that the node then forms", async () => {
  const { world, get, route, shop, handle, start } = await stage();
  route.machine = await start("Y", ["Z"]);
  const refusal = shop.add(10).catch((error: unknown) => error);
  await world.run(100);
  expect(route.machine.node.clusterId).toBeNull();
  await start("Z", ["Y"]);
  expect(await get(refusal)).toMatchObject(FOREIGN);
  expect(await get(handle().count())).toBe(0);
});

test("a restored cluster at a handle's URL executes its next command once", async () => {
  const { get, route, shop, restore } = await stage();
  route.machine = await restore();
  expect(await get(shop.add(10))).toBe(11);
});

test("another cluster's refusal leaves the outcome unknown, because a proxy may have tried the handle's cluster first", async () => {
  const { world, get, route, send, shop, handle, start } = await stage();
  const [own, other] = [route.machine, await start("Y")];
  await world.until(() => other.leads);
  route.proxy = async (request) => {
    route.proxy = undefined;
    await send(request.clone());
    route.machine = other;
    return await send(request);
  };
  const error = await get(shop.add(10).catch((thrown: unknown) => thrown));
  route.machine = own;
  expect(await get(handle().count())).toBe(11);
  expect(error).toMatchObject(FOREIGN);
});

test("a restored cluster does not execute a command that the old one may have executed", async () => {
  const { get, route, send, shop, restore } = await stage();
  const restoredMachine = await restore();
  route.proxy = async (request) => {
    route.proxy = undefined;
    await send(request);
    route.machine = restoredMachine;
    throw new TypeError("terminated");
  };
  await expect(get(shop.add(10))).rejects.toMatchObject(FOREIGN);
  expect(await get(shop.add(100))).toBe(101);
});
