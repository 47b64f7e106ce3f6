import { Player } from "../../page/sim/player.ts";
import { Random } from "../../sim/random.ts";

const FAULTS = ["stop", "start", "start", "cut", "reconnect", "reconnect", "timeout"] as const;
const COMMANDS = ["SET x=5", "SET a&b=c,d:e#f%", "SET Größe=😀 (1)", "<img src=x>", "\ud800"];

/** Each node's role, term, the terms of its entries and its commit index. */
export function statesOf({ simulation }: Player): string {
  const states = simulation.nodes.map(
    ({ raft, hardState, entries, commitIndex }) =>
      `${raft?.role[0] ?? "-"}${hardState.term}:${entries.map(({ term }) => term).join("")}/${commitIndex}`,
  );
  return states.join(" ");
}

/** The same player, stopped at each scene of a lesson. */
export function* scenesOf(name: string): Generator<Player> {
  const player = new Player(`scenario=${name}`, 1);
  for (let scene = 1; scene <= player.sceneCount; scene++) {
    if (scene > 1) player.play(100_000);
    yield player;
  }
}

/** Returns a player after `choices` random user actions. */
export function played(start: string, seed: number, choices: number): Player {
  const random = new Random(seed, "player");
  const player = new Player(start, seed);
  for (let count = 0; count < choices; count++) {
    player.play(10 * random.int(0, 300));
    const { nodes, network } = player.simulation;
    const node = random.pick(nodes).id;
    if (network.packets.length > 0 && random.chance(0.4)) {
      player.choose({
        type: random.pick(["delay", "drop", "repeat"] as const),
        packet: random.pick(network.packets).number,
      });
    } else if (random.chance(0.5)) {
      player.choose({ type: "send", node: random.pick(["", "", node]), command: random.pick(COMMANDS) });
    } else if (random.chance(0.2)) {
      const sides = nodes.map(({ id }) => [random.int(0, 2), id] as const);
      const idsIn = (side: number) => sides.map(([own, id]) => (own === side ? id : "")).join("");
      player.choose({ type: "partition", groups: random.chance(0.4) ? [] : [0, 1, 2].map(idsIn) });
    } else player.choose({ type: random.pick(FAULTS), node });
  }
  player.pause();
  return player;
}
