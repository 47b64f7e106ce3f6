import { expect } from "vitest";
import { labRun } from "../../support/process/lab-run.ts";
import { test } from "../../support/process/sandbox-test.ts";

test("`raft-lite lab --edge` runs the scenarios on Durable Objects", async ({ sandbox }) => {
  const { code, summary, markdown } = await labRun(sandbox, "--edge");
  expect({ code, summary }).toEqual({ code: 0, summary: "8 of 8 scenarios passed." });
  expect(markdown).toMatch(/three Durable Objects.*It got (a vote|votes) from \w.*Became Leader/s);
  expect(markdown).toMatch(/won the election in term \d+\. It received no heartbeat/);
  expect(markdown).not.toContain("none belonged to a cluster");
});
