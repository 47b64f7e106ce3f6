import { runInDurableObject } from "cloudflare:test";
import { expect, it, vi } from "vitest";
import { RELOAD_REASON } from "../../../shared/groups/reload.ts";
import { claimStorage } from "../../../worker/durable-object/claim-storage.ts";
import { testEnv } from "../support/cluster.ts";

it("a second `claimStorage` call on the same storage aborts the Durable Object, even after a module reload", async () => {
  vi.resetModules();
  const again = await import("../../../worker/durable-object/claim-storage.ts");
  expect(again.claimStorage).not.toBe(claimStorage);
  const told: string[] = [];
  const claimed = runInDurableObject(testEnv.PLAIN.getByName("claimed"), (_, state) => {
    claimStorage(state, () => told.push("first"));
    again.claimStorage(state, () => told.push("second"));
    told.push("returned");
  });
  await expect(claimed).rejects.toThrow(RELOAD_REASON);
  expect(told).toEqual(["first"]);
});
