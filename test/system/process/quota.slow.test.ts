import { test } from "../../support/process/sandbox-test.ts";
import { fillAndEmpty, QUOTA } from "../../support/quota-cycles.ts";

test("a cluster of processes can be filled to its quota and emptied five times, with one member down", async ({
  sandbox,
}) => {
  const cluster = await sandbox.cluster("ABC", ["--quota", `${QUOTA}`]);
  cluster.start();
  await fillAndEmpty(cluster);
});
