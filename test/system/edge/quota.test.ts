import { test } from "../../support/process/sandbox-test.ts";
import { fillAndEmpty, QUOTA } from "../../support/quota-cycles.ts";
import { MiniflareEdge } from "./support/miniflare-edge.ts";

test("objects are filled to their quota and emptied five times, with a member away", async ({ sandbox }) => {
  const { cluster } = await MiniflareEdge.open(sandbox, { vars: { RAFT_QUOTA: `${QUOTA}` } });
  await fillAndEmpty(cluster);
});
