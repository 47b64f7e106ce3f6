import { DurableObject, env } from "cloudflare:workers";
import { defineObject } from "../../../shared/programs/objects/define-object.ts";
import { createRaftObject } from "../../../worker/durable-object/create-raft-object.ts";
import { createRaftWorker } from "../../../worker/front/create-raft-worker.ts";
import { createRaftGroups } from "../../../worker/groups/create-raft-groups.ts";
import { answerCounts, counted } from "./counted-objects.ts";
import type { ObjectClass } from "./object-events.ts";
import { observed } from "./object-events.ts";

/**
 * Serves `defineObject` state machines, as groups and as the single cluster. `/deploy/A/PROGRAM` switches member A of every
 * group to another program and aborts its instances, as a gradual deployment does. `/call/NAME/METHOD/ARGUMENT` calls a
 * method on a handle, and `/rung` returns when each alarm ran. The Worker and its Durable Objects share an isolate under
 * Miniflare.
 */

/** Ignores a time that is not the latest, because a request that has timed out can still be applied after a newer one. */
function set(state: { at: number | null; latest: number }, at: number): void {
  if (at > state.latest) Object.assign(state, { at, latest: at });
}

/** Clears the time only if it was due when the alarm began to run, because a command may have set a later time since. */
function expire(state: { at: number | null }, rungAt: number): void {
  if (state.at !== null && state.at <= rungAt) state.at = null;
}

const first = defineObject({
  initial: () => ({ ids: [] as number[], at: null as number | null, latest: 0 }),
  commands: {
    add: (state, id: number) => state.ids.push(id),
    set,
    expire,
  },
  reads: { ids: (state) => state.ids, at: (state) => state.at },
  alarmAt: (state) => state.at,
});

/** A second release of the program, with a different handler and a different shape of state. */
const second = defineObject({
  initial: () => ({ added: new Map<number, number>(), at: null as number | null, latest: 0 }),
  commands: {
    add: (state, id: number) => state.added.set(id, Math.random()).size,
    set,
    expire,
  },
  reads: { ids: (state) => [...state.added.keys()], at: (state) => state.at },
  alarmAt: (state) => state.at,
  migrations: [
    {
      tag: "added",
      up(state) {
        state.added = new Map(state.ids.map((id: number) => [id, 0]));
        delete state.ids;
      },
    },
  ],
});

const rung: Record<string, number[]> = {};

async function onAlarm(group: { expire(rungAt: number): Promise<unknown> }, name: string): Promise<void> {
  const rungAt = Date.now();
  rung[name] = [...(rung[name] ?? []), rungAt];
  await group.expire(rungAt);
}

const programs = {
  first: createRaftGroups(DurableObject, { env, machine: first, alarm: onAlarm }),
  second: createRaftGroups(DurableObject, { env, machine: second, alarm: onAlarm }),
};
const deployed: Record<string, keyof typeof programs> = { A: "first", B: "first", C: "first" };

/** Returns the program's Durable Object class. An instance aborts at its first event after another program is deployed. */
function classOf(program: keyof typeof programs): ObjectClass {
  return observed(programs[program].Member, (ctx) => ({
    construct: (work) => work(),
    method(_, args, work) {
      if (deployed[ctx.id.name![0]!] !== program) ctx.abort("the code was updated");
      return work(args);
    },
  }));
}

const classes = { first: counted("RaftGroup", classOf("first")), second: classOf("second") };

/** The exported class, which declares the methods. It constructs each instance from the deployed program's class. */
export const RaftGroup = new Proxy(classes.first, {
  construct: (_, [ctx, own]) => new classes[deployed[ctx.id.name[0]]!](ctx, own as never),
});

export class RaftObject extends createRaftObject(DurableObject, {
  stateMachine: () => first.create(),
  alarm: (node) => onAlarm({ expire: (rungAt) => node.execute(first.commands.expire(rungAt)) }, "cluster"),
}) {}

const cluster = createRaftWorker();

export default {
  async fetch(request: Request, own: object): Promise<Response> {
    const [, action, name = "", what = "", argument] = new URL(request.url).pathname.split("/");
    if (action === "g") return await programs.first.fetch(request);
    if (action === "rung") return Response.json(rung);
    if (action === "deploy") {
      deployed[name] = what as keyof typeof programs;
      return Response.json(deployed);
    }
    if (action !== "call") return answerCounts(request) ?? (await cluster.fetch(request, own));
    const method = programs.first.getByName(name)[what as "add"];
    return await method(argument === undefined ? (undefined as never) : Number(argument)).then(
      (value) => Response.json({ value }),
      ({ code, details }) => Response.json({ code, outcome: details.outcome }),
    );
  },
};
