import { setTimeout as sleep } from "node:timers/promises";
import { NODE_TRANSPORTS } from "../../support/node-transports.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { checkShortLocks } from "../../support/process/short-locks.ts";
import { DEFAULT_TIMING } from "../../support/process/timings.ts";
import { wired } from "../../support/process/wires.ts";

test
  .skipIf(process.platform === "win32")
  .for([{ name: "fetch", create: () => undefined }, ...NODE_TRANSPORTS])(
  "over $name, locks of 2 s without a lock-delay never overlap while the leader is killed, frozen or cut off",
  { timeout: 180_000 },
  async ({ create }, { sandbox }) => {
    const { cluster, start, cut, heal } = await wired(sandbox, "ABC", DEFAULT_TIMING);
    await start();
    await cluster.leader();
    const freeze = (forMs: number) => async () => {
      const leader = await cluster.leader();
      leader.process.signal("SIGSTOP");
      await sleep(forMs);
      leader.process.signal("SIGCONT");
    };
    const kill = async () => {
      const leader = await cluster.leader();
      await leader.kill();
      await cluster.leader();
      await start([leader]);
    };
    const isolate = async () => {
      const leader = await cluster.leader();
      for (const other of cluster.others(leader)) cut(leader, other);
      await sleep(4000);
      heal();
    };
    const nodes = cluster.nodes.map(({ url }) => url);
    await checkShortLocks(nodes, [kill, freeze(1500), freeze(4000), isolate], create());
  },
);
