import { runInDurableObject } from "cloudflare:test";
import { describe, it } from "vitest";
import type { DurableStorage } from "../../shared/storage/port.ts";
import type { ModelStorage } from "../shared/storage/log-store-model.ts";
import { checkLogStore } from "../shared/storage/log-store-model.ts";
import { storageChecks } from "../shared/storage/storage-conformance.ts";
import { testEnv } from "./support/cluster.ts";

/**
 * Runs the storage conformance suite on a Durable Object's `ctx.storage`. A test cannot restart a Durable Object from
 * inside, so a restart here just reuses the storage. lab.test.ts covers real evictions and crashes.
 */
describe("ctx.storage", () => {
  for (const [number, check] of storageChecks.entries()) {
    it.skipIf(check.needsCrash === true)(check.title, async () => {
      await runInDurableObject(testEnv.PLAIN.getByName(`conformance-${number}`), async (_, { storage }) => {
        await check.run(async () => ({
          storage,
          restart: async () => storage,
          dispose: async () => undefined,
        }));
      });
    });
  }

  it("the log on ctx.storage matches an array model across truncations and restarts", async () => {
    await runInDurableObject(testEnv.PLAIN.getByName("model"), (_, { storage }) => {
      const under = over(storage);
      return checkLogStore(async () => {
        await storage.deleteAll();
        return under;
      }, 60);
    });
  });
});

function over(storage: DurableStorage): ModelStorage {
  return { storage, unsynced: null, crash: () => over(storage) };
}
