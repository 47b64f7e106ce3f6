import { withoutChecksum } from "./by-hand.ts";
import type { World } from "./world.ts";

/** Changes what the node `id` says about itself in every exchange, as if it ran an older release. */
export function introduceAs(world: World, id: string, fields: object): void {
  const change = (body: string) => {
    const exchange = JSON.parse(withoutChecksum(body)) as { id?: string };
    return exchange.id === id ? JSON.stringify({ ...exchange, ...fields }) : body;
  };
  for (const machine of world.machines) {
    const receive = machine.receive.bind(machine);
    machine.receive = async (body) => {
      const reply = await receive(change(body));
      return reply && { ...reply, body: change(String(reply.body)) };
    };
  }
}
