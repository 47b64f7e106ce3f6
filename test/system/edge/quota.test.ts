import { test } from "../../support/process/sandbox-test.ts";
import { fillAndEmpty, QUOTA } from "../../support/quota-cycles.ts";
import { MiniflareEdge } from "./support/miniflare-edge.ts";

test("objects are filled to their quota and emptied five times, with a member away", async ({ lab }) => {
  const { cluster } = await MiniflareEdge.open(lab, { vars: { RAFT_QUOTA: `${QUOTA}` } });
  await fillAndEmpty(cluster);
});
