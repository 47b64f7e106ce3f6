import type { VNode } from "preact";
import type { PictureGeometry, Point } from "../../views/picture.tsx";
import type { Simulation } from "../simulation.ts";

/** Orders the nodes around the ring so that each side of a partition is in one piece. Nodes move only if they must. */
export function ringOf({ groups: [own = [], ...others] }: Simulation): string[] {
  const split = others.flat();
  return own.toSpliced(own.filter((id) => id < split[0]!).length, 0, ...split);
}

/** Returns the ends of the straight wall that separates the side of node `id` from all other nodes. */
function wallOf(simulation: Simulation, { placeOf }: PictureGeometry, id: string): Point[] {
  const isInside = (other: string) => simulation.node(other).group === simulation.node(id).group;
  return ringOf(simulation).flatMap((one, at, ring) => {
    const next = ring[(at + 1) % ring.length]!;
    const [a, b] = [placeOf(one), placeOf(next)];
    return isInside(one) === isInside(next) ? [] : { x: (a.x + b.x) / 2, y: (a.y + b.y) / 2 };
  });
}

/** Returns the fraction of its path at which a message of node `from` meets a wall. A very near wall gives a negative one. */
export function partAtWall(
  simulation: Simulation,
  geometry: PictureGeometry,
  from: string,
  way: (part: number) => Point,
): number {
  const [a, b] = wallOf(simulation, geometry, from) as [Point, Point];
  const offset = ({ x, y }: Point) => (x - a.x) * (b.y - a.y) - (y - a.y) * (b.x - a.x);
  return offset(way(0)) / (offset(way(0)) - offset(way(1)));
}

export function Walls({
  simulation,
  geometry,
}: {
  readonly simulation: Simulation;
  readonly geometry: PictureGeometry;
}): VNode {
  const walls = simulation.groups.slice(1).map(([id]) => wallOf(simulation, geometry, id!));
  return (
    <path
      class="wall"
      d={walls.map((ends) => `M${ends.map(({ x, y }) => `${x} ${y}`).join("L")}`).join("")}
    />
  );
}
