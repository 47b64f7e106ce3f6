import { expect } from "vitest";
import { test } from "../../support/process/sandbox-test.ts";

/** The first election of real processes. */

/** An election timeout longer than the test's time limit, so that it never fires. */
const NO_TIMEOUT = ["--election-timeout", "590000-600000"];

test.concurrent.for(["ABC", "CBA"])(
  "nodes started in the order %s form a cluster without waiting for an election timeout, and log it",
  { tags: "long" },
  async (order, { sandbox }) => {
    const cluster = await sandbox.cluster("ABC", NO_TIMEOUT);
    for (const id of order) {
      cluster.node(id).start();
      await cluster.node(id).started();
    }
    await cluster.node("C").commandWithRetry("SET x=5");
    const first = cluster.node("A");
    await first.line("[Node A] Became Leader (term 1)");
    const at = first.lines.indexOf("[Node A] Timeout → Candidate (term 1)");
    expect(first.lines[at - 1]).toBe("[Node A] Bootstrapping a new cluster");
  },
);
