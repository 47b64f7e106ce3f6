import { test } from "vitest";
import { checkLockHistory } from "./lock-history.ts";

test("holders never overlap and come in order, while nodes and clients crash and requests are lost or come late", async () => {
  await checkLockHistory();
});
