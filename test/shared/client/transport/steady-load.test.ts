import { expect, test } from "vitest";
import { seeds } from "../../../support/seed.ts";
import { useVirtualTimeInEachTest } from "../support.ts";
import { checkRecovery } from "./steady-load.ts";

useVirtualTimeInEachTest();

test("a steady load recovers from an outage whenever it would without the request queue", {
  tags: "long",
}, async () => {
  let compared = 0;
  for (const seed of seeds(30)) if ((await checkRecovery(seed)) && ++compared === 4) break;
  expect(compared).toBe(4);
});
