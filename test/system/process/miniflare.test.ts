import { runLab } from "../../support/process/lab-script.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { MiniflareEdge } from "../edge/support/miniflare-edge.ts";

/** Three Durable Objects in a real workerd, as part of `npm test`. `npm run test:edge` has the other tests of that host. */

test("the lab's scenarios pass on Durable Objects, and the data survives a runtime restart", async ({
  sandbox,
}) => {
  const edge = await MiniflareEdge.open(sandbox);
  await runLab({
    cluster: edge.cluster,
    async stopLeader(leader) {
      await leader.kill();
      return () => leader.start();
    },
    async stopFollower(follower) {
      const boot = await follower.boot();
      await follower.crash();
      return () => follower.bootAfter(boot);
    },
    restart: () => edge.restart(),
    mayResumeTerm: true,
  });
});
