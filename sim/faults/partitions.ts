import type { NodeId } from "../../shared/raft/types.ts";
import type { Cut } from "../cluster/network.ts";
import type { Random } from "../random.ts";

/** Nothing is delivered from or to `id`. */
export function isolated(id: NodeId): Cut {
  return (from, to) => from === id || to === id;
}

/** Partitions the nodes into two sides. `first` is on the smaller side. */
export function split(ids: readonly NodeId[], first: NodeId, random: Random): Cut {
  const others = random.shuffle(ids.filter((id) => id !== first));
  const inPart = new Set([first, ...others.slice(0, random.int(0, Math.max(0, (ids.length - 1) / 2 - 1)))]);
  return (from, to) => inPart.has(from) !== inPart.has(to);
}

/** Drops messages in one direction between `id` and some or all other nodes. */
export function oneWay(ids: readonly NodeId[], id: NodeId, random: Random): Cut {
  const others = random.shuffle(ids.filter((other) => other !== id));
  const concerned = new Set(others.slice(0, random.int(1, others.length)));
  return random.chance(0.5)
    ? (from, to) => from === id && concerned.has(to)
    : (from, to) => to === id && concerned.has(from);
}

/** Partitions the nodes into two sides that can both still reach `bridge`. */
export function bridged(ids: readonly NodeId[], bridge: NodeId, random: Random): Cut {
  const others = random.shuffle(ids.filter((id) => id !== bridge));
  const left = new Set(others.slice(0, Math.floor(others.length / 2)));
  return (from, to) => from !== bridge && to !== bridge && left.has(from) !== left.has(to);
}
