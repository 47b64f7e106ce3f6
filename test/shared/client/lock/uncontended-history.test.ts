import { test } from "vitest";
import { Client } from "../../../../shared/client/client.ts";
import { checkUncontendedHistory } from "./uncontended-history.ts";

test("no former holder of an uncontended lock passes `check-session`, despite crashes and delayed copies", {
  tags: "long",
  timeout: 120_000,
}, async () => {
  await checkUncontendedHistory([Client, Client, Client]);
});
