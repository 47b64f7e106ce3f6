import type { Machine } from "./machine.ts";
import type { World, WorldOptions } from "./world.ts";
import { cluster } from "./world.ts";

export const isQuiesced = (machine: Machine): boolean => machine.isUp && machine.node.isQuiesced;

/** Returns a cluster that quiesced a minute ago. */
export async function quiescedCluster(ids?: readonly string[], options: WorldOptions = {}): Promise<World> {
  const world = await cluster(ids, { ...options, limits: { quiesceAfterMs: 2000 } });
  await world.until(() => world.machines.every(isQuiesced));
  await world.run(60_000);
  return world;
}

/** Simulates the eviction of idle Durable Objects: the machines lose their memory and restart. */
export async function evict(...machines: readonly Machine[]): Promise<void> {
  for (const machine of machines) {
    machine.crash();
    await machine.start({ quiet: true });
  }
}
