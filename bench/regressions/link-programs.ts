import assert from "node:assert/strict";
import { SlowLink } from "../../test/support/virtual/slow-link.ts";
import { VirtualCluster } from "../virtual/cluster.ts";
import { at, now, sleep } from "../virtual/time.ts";
import type { Program } from "./program.ts";
import { inParallel } from "./program.ts";
import { putUntil, SETTLE_MS } from "./store-programs.ts";

const CALLS = 600;
const VALUE = "v".repeat(300);

/** Many small calls at once over a channel of 1 Mbit/s with a round trip of 100 ms, beside the same program's single puts. */
export const LINK_PROGRAMS: readonly Program[] = [
  {
    name: "Small calls, slow link",
    async prepare(product) {
      const cluster = new VirtualCluster(product);
      await cluster.start();
      const client = cluster.clientOver(new SlowLink({ now, at }, 1, 100));
      await client.put("greeting", VALUE);
      await sleep(SETTLE_MS);
      return {
        meter: cluster.meter,
        async run() {
          const start = now();
          const time = inParallel(CALLS, CALLS, async (number) => {
            await client.put(`key/${number}`, VALUE);
            assert.equal((await client.get(`key/${number}`))?.text(), VALUE);
          }).then(() => now() - start);
          const [timeMs, beside] = await Promise.all([time, putUntil(time, client)]);
          await sleep(SETTLE_MS);
          return { timeMs, ...beside };
        },
      };
    },
  },
];
