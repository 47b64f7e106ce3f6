import { join } from "node:path";
import { exerciseTally } from "../../package/support/tally-cluster.ts";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";

test("the tally example (a counter and a queue) applies every request exactly once, despite kill -9", async ({
  sandbox,
}) => {
  const words = [
    "--import",
    join(CHECKOUT, "scripts/use-sources.ts"),
    join(CHECKOUT, "examples/tally-node.ts"),
  ];
  await exerciseTally(sandbox, { command: NODE, words });
});
