import { test } from "vitest";
import { checkLockHistory } from "./lock-history.ts";

test("lock holders never overlap and are served in order, despite crashes and lost or delayed requests", async () => {
  await checkLockHistory();
});
