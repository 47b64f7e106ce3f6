import { expect, test } from "vitest";
import { SEED } from "../../support/seed.ts";
import { describeVerdict, verdictOn } from "../../verification/histories/recorded-history.ts";
import { runHistoryOn } from "../../verification/histories/run-history.ts";
import { releasesHarness } from "./support/history-harness.ts";
import { releasesMissing } from "./support/release.ts";

test.skipIf(releasesMissing !== null)(
  "a cluster of mixed releases stays linearizable while its nodes are replaced",
  async () => {
    const { history, failure, transcript } = await runHistoryOn(releasesHarness, SEED, "releases");
    const verdict = verdictOn(history);
    const passed = failure === null && verdict.refutation === null && verdict.counts;
    expect(passed, `${failure}\n${describeVerdict(history, verdict)}\n${transcript}`).toBe(true);
  },
);
