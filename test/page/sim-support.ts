import { Player } from "../../page/sim/player.ts";
import { Random } from "../../sim/random.ts";

const FAULTS = ["stop", "start", "start", "cut", "reconnect", "reconnect"] as const;
const COMMANDS = ["SET x=5", "SET a&b=c,d:e#f%", "SET Größe=😀 (1)", "<img src=x>", "\ud800"];

/** A player with which someone has played at random. */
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
    } else player.choose({ type: random.pick(FAULTS), node });
  }
  player.pause();
  return player;
}
