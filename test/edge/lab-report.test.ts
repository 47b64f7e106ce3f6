import { expect } from "vitest";
import { test } from "../process/support/lab.ts";
import { labRun } from "../process/support/lab-run.ts";

test("raft-lite lab --edge runs the scenarios on Durable Objects", async ({ lab }) => {
  const { code, summary, markdown } = await labRun(lab, "--edge");
  expect({ code, summary }).toEqual({ code: 0, summary: "8 of 8 scenarios held." });
  expect(markdown).toMatch(/three Durable Objects.*The vote of \w.*Became Leader/s);
});
