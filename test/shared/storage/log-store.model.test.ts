import { it } from "vitest";
import { CrashingStorage } from "../../../sim/cluster/crashing-storage.ts";
import type { ModelStorage } from "./log-store-model.ts";
import { checkLogStore } from "./log-store-model.ts";

function over(storage: CrashingStorage): ModelStorage {
  return {
    storage,
    get unsynced() {
      return storage.unsynced;
    },
    crash: (share) => over(storage.crash(() => share)),
  };
}

it("LogStore matches an array model through random truncations and crashes", { tags: "long" }, async () => {
  await checkLogStore(() => over(new CrashingStorage()), 150);
});
