import { expect, test } from "vitest";
import { seeds } from "../../../support/seed.ts";
import { useVirtualTimeInEachTest } from "../support.ts";
import { checkRecovery } from "./steady-load.ts";

useVirtualTimeInEachTest();

test("in 60 scenarios, a steady load recovers from an outage whenever it would without the request queue", async () => {
  let compared = 0;
  for (const seed of seeds(60)) if (await checkRecovery(seed)) compared++;
  expect(compared).toBeGreaterThan(30);
});
