import { expect, test } from "vitest";
import { AttemptLog } from "../../../../shared/client/transport/attempt-log.ts";

test.each([
  // Earlier releases send the first two texts.
  "503 no leader was known in time; the command was not carried out",
  "503 this node did not learn in time whether the cluster supports the command; it was not executed",
  "503 timed out waiting for a leader; the command was not carried out",
  "503 timed out checking whether the cluster supports the command; it was not executed",
  "409 this call id was already used for another kind of command, so this command was not executed",
])("an unknown outcome does not repeat a node's claim that nothing happened: %s", (said) => {
  const log = new AttemptLog();
  log.add({ node: "http://a", status: 503, said, outcome: "none" });
  const messageOf = (isUnknown: boolean) =>
    log.toError({ code: "timeout" }, { summary: "failed", reason: "", isUnknown }).message;
  expect(messageOf(true)).toMatch(/^the write may have been carried out.*this node refused the command$/);
  expect(messageOf(false)).toContain(said);
});
