import { DurableObject } from "cloudflare:workers";
import { createClient } from "../../shared/client/client.ts";
import { defineStateMachine } from "../../shared/programs/define-state-machine.ts";
import { defineObject } from "../../shared/programs/objects/define-object.ts";
import { createRaftGroups } from "../../worker/groups/create-raft-groups.ts";

/** What a Worker writes to use groups. This file compiles only while their types fit; it is never run. */

/** As `wrangler types` writes it: the binding names the class, which is made from `env`. */
interface Env {
  SHOWS: DurableObjectNamespace<Show>;
  ADMIN: string;
}
declare const env: Env;

const show = defineStateMachine({
  initial: () => ({ seats: new Map<string, string>() }),
  commands: {
    book: (state, { seat, who }: { seat: string; who: string }) => state.seats.set(seat, who).size,
    clear: { since: 2, handle: (state) => state.seats.clear() },
  },
  reads: { holder: (state, seat: string) => state.seats.get(seat), count: (state) => state.seats.size },
});

const shows = createRaftGroups(DurableObject<Env>, {
  env,
  binding: "SHOWS",
  machine: show,
  place: (name) => ({
    locations: name.startsWith("eu-") ? ["weur", "eeur", "weur"] : ["enam", "wnam", "weur"],
  }),
  authorize: (request) => request.headers.get("admin") === env.ADMIN,
});

export class Show extends shows.Member {
  admin(): string {
    return this.env.ADMIN;
  }
}

export async function useHandle(): Promise<[number, string | undefined, number, string]> {
  const friday = shows.getByName("friday");
  // @ts-expect-error: `who` is missing
  await friday.book({ seat: "1A" });
  // @ts-expect-error: a seat is text
  await friday.holder(1);
  // @ts-expect-error: a handle has only commands and reads
  await friday.fetch("https://show/");
  // @ts-expect-error: the result is a number
  (await friday.book({ seat: "1A", who: "ann" })) satisfies string;
  // @ts-expect-error: the seat may be free
  (await friday.holder("1A")) satisfies string;
  await friday.clear();
  const admin = await env.SHOWS.getByName("A/friday").admin();
  return [
    await friday.book({ seat: "1A", who: "ann" }),
    await friday.holder("1A"),
    await friday.count(),
    admin,
  ];
}

const stores = createRaftGroups(DurableObject, { env });
export class Store extends stores.Member {}
export const worker: ExportedHandler<Env> = { fetch: stores.fetch };
export const client = createClient({ nodes: ["https://groups/g/acme"], fetch: stores.fetch });

// @ts-expect-error: key-value groups have no handles
stores.getByName("acme");
// @ts-expect-error: a group has three locations
createRaftGroups(DurableObject, { env, place: () => ({ locations: ["weur", "enam"] }) });
// @ts-expect-error: `machine` is the definition, because each member creates its own state
createRaftGroups(DurableObject, { env, machine: show.create() });

const room = defineObject({
  initial: () => ({ holds: new Map<string, number>() }),
  commands: { expire: (state, seat: string) => state.holds.delete(seat) },
  reads: { held: (state) => [...state.holds.keys()], until: (state, seat: string) => state.holds.get(seat) },
  alarmAt: (state) => Math.min(...state.holds.values()),
});
const rooms = createRaftGroups(DurableObject, {
  env,
  machine: room,
  async alarm(group, name) {
    (await group.expire(name)) satisfies boolean;
    // @ts-expect-error: a seat is text
    await group.expire(1);
  },
});

export async function useWatch(): Promise<[Response, Response, Response, boolean]> {
  // @ts-expect-error: the read needs its argument
  await rooms.watch("friday", "until");
  // @ts-expect-error: a command is no read
  await rooms.watch("friday", "expire", "1A");
  return [
    await rooms.watch("friday", "held"),
    await rooms.watch("friday", "until", "1A"),
    await shows.watch("friday", "holder", "1A"),
    await rooms.runAlarm("friday"),
  ];
}

const expiring = createRaftGroups(DurableObject, {
  env,
  machine: room,
  alarm: (_, name) => expiring.delete(name),
});

// @ts-expect-error: key-value groups have no alarm
createRaftGroups(DurableObject, { env, alarm: () => undefined });
