import { DurableObject, env } from "cloudflare:workers";
import { defineStateMachine } from "../../../shared/programs/define-state-machine.ts";
import { defineObject } from "../../../shared/programs/objects/define-object.ts";
import { createRaftGroups } from "../../../worker/groups/create-raft-groups.ts";
import { answerCounts, counted } from "./counted-objects.ts";

/**
 * Serves one definition through both `defineObject` and `defineStateMachine`, and counts each member's resource use.
 * `/CLASS/NAME/COMMAND/NUMBER` sends a command.
 */

interface State {
  readonly records: Map<string, { id: number; owner: string; note: string; visits: number }>;
}

const definition = {
  initial: (): State => ({ records: new Map() }),
  commands: {
    /** Each record has about 200 bytes as JSON. */
    fill({ records }: State, count: number): void {
      for (let id = 0; id < count; id++) {
        const note = Array.from({ length: 14 }, (_, word) => String(1e9 + id * 14 + word)).join("");
        records.set(`record-${id}`, { id, owner: `owner-${id}`, note, visits: 0 });
      }
    },
    pad({ records }: State, length: number): void {
      for (const record of records.values()) record.note += "x".repeat(length);
    },
    visit: ({ records }: State, id: number): number => ++records.get(`record-${id}`)!.visits,
  },
};

const groups = {
  Replayed: createRaftGroups(DurableObject, {
    env,
    binding: "REPLAYED",
    machine: defineStateMachine(definition),
  }),
  Changed: createRaftGroups(DurableObject, { env, binding: "CHANGED", machine: defineObject(definition) }),
};

export const Replayed = counted("Replayed", groups.Replayed.Member);
export const Changed = counted("Changed", groups.Changed.Member);

export default {
  async fetch(request: Request): Promise<Response> {
    const counts = answerCounts(request);
    if (counts !== null) return counts;
    const [, className, name = "", command, number] = new URL(request.url).pathname.split("/");
    const group = groups[className as keyof typeof groups].getByName(name);
    return Response.json((await group[command as "fill" | "pad" | "visit"](Number(number))) ?? null);
  },
};
