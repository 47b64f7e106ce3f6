import { test } from "../../support/process/sandbox-test.ts";
import { fillAndEmpty, QUOTA } from "../../support/quota-cycles.ts";

test("processes are filled to their quota and emptied five times, with a member away", async ({
  sandbox,
}) => {
  const cluster = await sandbox.cluster("ABC", ["--quota", `${QUOTA}`]);
  cluster.start();
  await fillAndEmpty(cluster);
});
