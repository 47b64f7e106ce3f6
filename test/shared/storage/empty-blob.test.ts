import { expect, test } from "vitest";
import { CrashingStorage } from "../../../sim/cluster/crashing-storage.ts";

test.each([new TextEncoder().encode(""), new ArrayBuffer(0)])(
  "an empty blob is stored as a blob, and not as NULL",
  (empty) => {
    const { sql } = new CrashingStorage();
    expect(sql.exec("SELECT typeof(?) AS type", empty).toArray()).toEqual([{ type: "blob" }]);
  },
);
