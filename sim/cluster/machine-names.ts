import type { Configuration, NodeId } from "../../shared/raft/types.ts";
import type { Origin } from "../../shared/storage/entry.ts";

/**
 * The invariants track machines rather than node ids. A machine that reuses the id B is named B2, and the next such machine
 * B3. So the checks notice if the nodes attribute a vote, an acknowledgement or a command to the wrong machine.
 */

export const BOOTS_PER_GENERATION = 2 ** 32;

/** The id of the node that runs on this machine. */
export function nodeIdOf(name: string): NodeId {
  return name.length === 1 ? name : name.replace(/\d+$/, "");
}

/** Translates node ids and store ids into machine names. */
export class MachineNames {
  readonly #byStoreId = new Map<string, string>();

  record(name: string, storeId: string): void {
    if (name !== nodeIdOf(name)) this.#byStoreId.set(storeId, name);
  }

  configuration(configuration: Configuration): Configuration {
    if (this.#byStoreId.size === 0) return configuration;
    const named = <One extends { readonly id: NodeId; readonly storeId: string }>(one: One): One => ({
      ...one,
      id: this.#byStoreId.get(one.storeId) ?? one.id,
    });
    const { slots, learners, removed } = configuration;
    return {
      ...configuration,
      slots: slots.map((slot) => (slot.id === null ? slot : named(slot))),
      ...(learners && { learners: learners.map(named) }),
      ...(removed && { removed: removed.map(named) }),
    };
  }
}

/**
 * Translates a command's origin (node id and restart counter) so that it names the machine that accepted the command.
 * Several machines may have used one node id in turn. Each adds `BOOTS_PER_GENERATION` to its counter once for every
 * predecessor, so the counter identifies the machine. The configuration `committed` must use machine names instead of node
 * ids.
 */
export function machineOrigin(origin: Origin, committed: Configuration | undefined): Origin {
  if (origin.boot < BOOTS_PER_GENERATION || committed === undefined) return origin;
  const { removed = [], slots, learners = [] } = committed;
  const namesakes = [...removed, ...slots, ...learners].filter(
    ({ id }) => id && nodeIdOf(id) === origin.node,
  );
  const node = namesakes[Math.floor(origin.boot / BOOTS_PER_GENERATION)]?.id;
  return node ? { ...origin, node, boot: origin.boot % BOOTS_PER_GENERATION } : origin;
}
