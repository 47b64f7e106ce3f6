import { test } from "vitest";
import { checkHistoryWithLateCopies, checkLockHistory } from "./history.ts";
import { checkOutageHistory } from "./outage-history.ts";

test("lock holders never overlap and are served in order, despite crashes and lost or delayed requests", {
  tags: "long",
}, async () => {
  await checkLockHistory();
});

test("lock holders never overlap behind a proxy that repeats their earlier requests", {
  tags: "long",
}, async () => {
  await checkHistoryWithLateCopies();
});

test("no lock is taken over early after an outage, although holders keep working after `lost`", {
  tags: "long",
}, async () => {
  await checkOutageHistory();
});
