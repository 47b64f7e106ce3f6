import { expect } from "vitest";
import { labRun } from "../../support/process/lab-run.ts";
import { test } from "../../support/process/sandbox-test.ts";

test("`raft-lite lab --edge` runs the scenarios on Durable Objects", async ({ sandbox }) => {
  const { code, summary, markdown } = await labRun(sandbox, "--edge");
  expect({ code, summary }).toEqual({ code: 0, summary: "8 of 8 scenarios held." });
  expect(markdown).toMatch(/three Durable Objects.*The vote of \w.*Became Leader/s);
  expect(markdown).toMatch(/won the election in term \d+\. It heard no heartbeat/);
  expect(markdown).not.toContain("none had a cluster");
});
