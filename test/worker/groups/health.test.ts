import { expect, it, vi } from "vitest";
import { RaftLiteError } from "../../../shared/errors.ts";
import { defineStateMachine } from "../../../shared/programs/define-state-machine.ts";
import { damaged } from "../../../shared/storage/entry-row.ts";
import { withGroupAdvice } from "../../../worker/durable-object/group-advice.ts";
import { Stage } from "../support/stage.ts";

async function healthOf(stage: Stage): Promise<readonly [status: number, warning: string | undefined]> {
  const reply = await stage.ask("/g/room/health");
  return [reply.status, reply.json<{ warning?: string }>().warning];
}

it("a group's health names a member that has stopped since the last RPC between members", async () => {
  const stage = new Stage();
  await stage.put("key", "1");
  await stage.silence();
  expect(await healthOf(stage)).toEqual([200, undefined]);
  await stage.chaos("stop", "C");
  expect(await healthOf(stage)).toEqual([200, expect.stringMatching(/^member C is not healthy: .*stopped/)]);
});

it("a group's health report names a member whose storage was wiped, and does not advise replacing it", async () => {
  const stage = new Stage();
  await stage.put("key", "1");
  await stage.evict();
  await stage.inside("B", ({ storage }) => storage.deleteAll());
  await stage.kill("B");
  await stage.put("key", "2");
  await stage.silence();
  const [status, warning] = await healthOf(stage);
  expect([status, warning]).toEqual([200, expect.stringContaining("member B is excluded")]);
  const own = await stage.ask("/g/room/B/health");
  expect(own.status).toBe(503);
  expect(own.text + warning).not.toMatch(/replace|--join/);
});

it("the log and the health warn of a handler that fails on a shared frozen constant, also after an eviction", async () => {
  using logged = vi.spyOn(console, "log");
  const rules: { limit: number } = Object.freeze({ limit: 0, pattern: /a/ });
  const machine = defineStateMachine({
    initial: () => ({ rules }),
    commands: { raise: (state) => ++state.rules.limit },
  });
  const stage = new Stage({ machine });
  await expect(stage.groups.getByName("room").raise()).rejects.toMatchObject({ code: "command-failed" });
  await stage.evict();
  logged.mockClear();
  const loss = /replayed commands can be lost: create that object inside initial/;
  expect((await stage.ask("/g/room/health")).json()).toMatchObject({ warning: expect.stringMatching(loss) });
  expect((await stage.ask("/g/room/B/health")).status).toBe(200);
  expect(logged).toHaveBeenCalledWith(expect.stringMatching(loss));
});

it("the error for a group member's corrupt storage does not advise replacing the member", () => {
  expect(withGroupAdvice(damaged("meta", "key=id", "the row is missing"))).toMatchObject({
    code: "storage-damaged",
    message: expect.stringMatching(/the row is missing\. Nothing was changed\. The group stays available/),
  });
});

it("a group does not rewrite the message of a `storage-damaged` error that the application itself throws", () => {
  const error = new RaftLiteError("storage-damaged", "the ledger does not add up");
  expect(withGroupAdvice(error)).toBe(error);
});
