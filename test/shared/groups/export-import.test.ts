import { expect, test } from "vitest";
import { createRaftGroups } from "../../../exports/worker.ts";
import { till } from "../../support/remote-object.ts";
import type { Untyped } from "../../support/virtual/object-world.ts";
import { pause, VirtualPlatform } from "../../support/virtual/platform.ts";

/** Copies a group whose members call `disturb` before each request of this kind. Returns how many such requests they got. */
async function copy(kind: string, disturb: () => Promise<unknown>) {
  const platform = new VirtualPlatform();
  const groups = createRaftGroups(class {}, { env: platform.env, machine: till });
  let requests = 0;
  platform.Class = class extends (groups.Member as Untyped) {
    async raftAsk(request: object, ...rest: unknown[]) {
      if (kind in request && ++requests) await disturb();
      return await super.raftAsk(request, ...rest);
    }
  };
  const outcome = await platform.run(async () => {
    await groups.getByName("room").add(1);
    return await groups.import("room", await groups.export("room")).catch((error) => error.details.outcome);
  });
  return { requests, outcome };
}

test("a slow export is built by one member", async () => {
  expect(await copy("exportState", () => pause(4_500))).toEqual({ requests: 1 });
});

test.for([
  ["is reset by an import", new Error("The isolate exceeded its memory limit and was reset."), 3],
  ["is overloaded", Object.assign(new Error("Durable Object is overloaded."), { overloaded: true }), 1],
] as const)("a leader that %s gets few copies of it", { tags: "long" }, async ([, error, requests]) => {
  expect(await copy("importState", () => Promise.reject(error))).toEqual({ requests, outcome: "unknown" });
});
