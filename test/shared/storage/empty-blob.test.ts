import { StatementSync } from "node:sqlite";
import { expect, test, vi } from "vitest";
import { CrashingStorage } from "../../../sim/cluster/crashing-storage.ts";

test.each([new TextEncoder().encode(""), new ArrayBuffer(0)])(
  "an empty blob is passed to SQLite as a view of a non-empty buffer, as Node 22 requires",
  (empty) => {
    const { sql } = new CrashingStorage();
    const all = vi.spyOn(StatementSync.prototype, "all");
    expect(sql.exec("SELECT typeof(?) AS type", empty).toArray()).toEqual([{ type: "blob" }]);
    const bound = all.mock.lastCall?.[0] as unknown as Uint8Array;
    expect([bound.length, bound.buffer.byteLength]).toEqual([0, 1]);
  },
);
